apiVersion: v2
name: shop
description: An application that has replaced its dependency on a Redis chart
version: 1.0.0
dependencies:
  - name: jackdaw
    alias: redis
    version: "*"
    condition: redis.enabled
