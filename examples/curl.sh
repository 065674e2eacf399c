curl -s -w '\n' -d '{"user:7":{"name":"Ada"}}' 'localhost:8080/set?ttl=60'  # {"set":1}
curl -s -w '\n' localhost:8080/get/user:7  # {"name":"Ada"}
curl -s -w '\n' 'localhost:8080/search?prefix=user:'  # ["user:7"]
curl -s -X DELETE localhost:8080/v1/user:7
