import io.lettuce.core.ClientOptions;
import io.lettuce.core.MaintNotificationsConfig;
import io.lettuce.core.MaintNotificationsConfig.EndpointType;
import io.lettuce.core.RedisClient;
import io.lettuce.core.SslOptions;
import java.io.File;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;

/** Callers with Lettuce, which share a connection. See roll.ts. */
class Callers {
  public static void main(String[] args) throws Exception {
    var trust = SslOptions.builder().trustManager(new File(System.getenv("SSL_CERT_FILE"))).build();
    var options = ClientOptions.builder().sslOptions(trust);
    if (System.getenv("ENDPOINT_TYPE").equals("none")) {
      options.maintNotificationsConfig(MaintNotificationsConfig.enabled(EndpointType.NONE));
    }
    try (var client = RedisClient.create(System.getenv("CACHE_URL"))) {
      client.setOptions(options.build());
      var commands = client.connect().sync();
      Runnable call = () -> {
        try {
          commands.incr("Lettuce");
          System.out.println("Lettuce ok");
        } catch (RuntimeException error) {
          System.out.println("Lettuce " + error);
        }
      };
      var callers = Executors.newScheduledThreadPool(4);
      for (int i = 0; i < 4; i++) callers.scheduleWithFixedDelay(call, 0, 40, TimeUnit.MILLISECONDS);
      System.in.readAllBytes();
      callers.shutdown();
      callers.awaitTermination(1, TimeUnit.HOURS);
    }
  }
}
