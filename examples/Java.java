import java.util.HashSet;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.params.SetParams;

class Java {
  public static void main(String[] args) {
    try (var cache = RedisClient.create("localhost", 6379)) {
      cache.set("user:7", "Ada", SetParams.setParams().ex(60));
      System.out.println(cache.get("user:7")); // Ada
      System.out.println(cache.incr("visits")); // 1
      for (var key : cache.scanIteration(1000, "user:*").collect(new HashSet<>())) {
        System.out.println(key); // user:7
      }
    }
  }
}
