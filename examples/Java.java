import java.time.Duration;
import java.util.HashSet;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.executors.RetryableCommandExecutor;
import redis.clients.jedis.params.SetParams;
import redis.clients.jedis.providers.PooledConnectionProvider;

class Java {
  public static void main(String[] args) {
    var config = DefaultJedisClientConfig.builder().timeoutMillis(5000).build();
    var pool = new PooledConnectionProvider(new HostAndPort("localhost", 6379), config);
    var retries = new RetryableCommandExecutor(pool, 10, Duration.ofSeconds(5));
    try (var cache = RedisClient.builder().connectionProvider(pool).commandExecutor(retries).build()) {
      cache.set("user:7", "Ada", SetParams.setParams().ex(60));
      System.out.println(cache.get("user:7")); // Ada
      System.out.println(cache.incr("visits")); // 1
      for (var key : cache.scanIteration(1000, "user:*").collect(new HashSet<>())) {
        System.out.println(key); // user:7
      }
    }
  }
}
