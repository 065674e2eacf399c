import json
from urllib.request import urlopen

with urlopen("http://localhost:8080/watch?prefix=user:") as events:
    for change in (json.loads(line[5:]) for line in events if line.startswith(b"data:")):
        # An application drops its copies at a reset. This example causes a change instead.
        if change["cause"] == "reset":
            urlopen("http://localhost:8080/v1/user:7", data=b"Ada").close()
        else:
            print(change["cause"], change["key"])  # set user:7
            break
