curl -s -w '\n' -d '{"product:1":{"price":5}}' localhost:8080/set  # {"set":1}

# A replica may answer, so the new value can be missing for a moment.
until curl -sf 'localhost:8080/get/product:1?max-stale=1s'; do sleep 0.1; done  # {"price":5}
echo
