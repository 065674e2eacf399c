curl -sN 'localhost:8080/watch?prefix=user:' | while read -r line; do
  case $line in
    *'"reset"}') curl -s -o /dev/null -d Ada localhost:8080/v1/user:7 ;;
    data:*) echo "$line"; break ;;  # data: {"cause":"set","key":"user:7"}
  esac
done
