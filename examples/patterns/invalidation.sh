url=localhost:8080
curl -s -o /dev/null -H 'Cache-Tag: product:881, product:882' -d 'Tea and cups' $url/v1/page:home
curl -s -o /dev/null -H 'Cache-Tag: product:882' -d Cups $url/v1/page:cups

curl -s -w '\n' -X POST "$url/invalidate?tags=product:881&dryrun=true"  # {"keys":1}
curl -s -X POST "$url/invalidate?tags=product:881"
curl -s -w '\n' "$url/search?prefix=page:"  # ["page:cups"]

curl -s -X POST "$url/invalidate?prefix=page:"
curl -s -w '\n' "$url/search?prefix=page:"  # []
