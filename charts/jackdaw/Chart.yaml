apiVersion: v2
name: jackdaw
description: A Kubernetes-native replicated in-memory cache where any pod serves any key
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.27.0-0"
keywords: [cache, in-memory, key-value, replication, redis, grpc]
# The bird, in the address itself: a chart that is installed from a folder has no other place for it.
icon: "data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 64 64'%3E%3Cpath fill='%2323272e' d='M4 50l20-14c2-14 10-24 22-24 7 0 11 4 12 9l5 3-6 3c-1 14-12 23-27 23l-5 8h-3l3-8-10 1z'/%3E%3Cpath fill='%238b93a1' d='M35 17c3-4 7-5 11-5 4 0 7 1 9 4-7-2-13 0-20 1z'/%3E%3Ccircle cx='48' cy='20' r='3' fill='%23dfe6f2'/%3E%3Ccircle cx='48' cy='20' r='1.4' fill='%23111'/%3E%3C/svg%3E"
annotations:
  artifacthub.io/license: MIT
  artifacthub.io/category: database
  artifacthub.io/images: |
    - name: jackdaw
      image: jackdaw:dev
