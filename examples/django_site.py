"""Cached pages and sessions in Django. Copy CACHES and SESSION_ENGINE to your settings.py.

    pip install django redis
    SESSION_SECRET=change-me python django_site.py runserver 3000
    curl localhost:3000/report
    curl -b cookies -c cookies localhost:3000/visits
"""

import os
import time

from django.conf import settings
from django.core.management import execute_from_command_line
from django.http import HttpResponse
from django.urls import path
from django.views.decorators.cache import cache_page
from redis.maint_notifications import EndpointType, MaintNotificationsConfig

settings.configure(
    CACHES={
        "default": {
            "BACKEND": "django.core.cache.backends.redis.RedisCache",
            "LOCATION": os.environ.get("CACHE_URL", "redis://127.0.0.1:6379"),
            "OPTIONS": {
                "socket_timeout": 5,
                # Reconnects before a member stops.
                "maint_notifications_config": MaintNotificationsConfig(endpoint_type=EndpointType.NONE),
            },
        }
    },
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    SECRET_KEY=os.environ["SESSION_SECRET"],
    ALLOWED_HOSTS=["localhost", "127.0.0.1"],
    ROOT_URLCONF=__name__,
)


@cache_page(600)
def report(request):
    return HttpResponse(f"Computed at {time.time()}\n")


def visits(request):
    request.session["visits"] = request.session.get("visits", 0) + 1
    return HttpResponse(request.session["visits"])


urlpatterns = [path("report", report), path("visits", visits)]

if __name__ == "__main__":
    execute_from_command_line()
