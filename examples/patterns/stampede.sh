url=localhost:8080/v1/report

# The first caller gets 404 and the token (%header needs curl 7.84).
token=$(curl -s -o /dev/null -w '%header{cache-lease-token}' -H 'Cache-Lease: 10s' $url)

# The second caller waits until the first has stored the value.
curl -s -H 'Cache-Lease: 10s; wait=20s' $url &  # 42 orders
curl -s -o /dev/null -H "Cache-Lease-Token: $token" -d '42 orders' "$url?ttl=60"
wait

# The lease has then ended, so a late write is rejected.
curl -s -o /dev/null -w '\n%{http_code}\n' -H "Cache-Lease-Token: $token" -d late $url  # 412
