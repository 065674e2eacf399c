import static org.infinispan.commons.dataconversion.MediaType.APPLICATION_OCTET_STREAM;

import java.io.IOException;
import java.io.InputStream;
import org.infinispan.configuration.cache.CacheMode;
import org.infinispan.configuration.cache.Configuration;
import org.infinispan.configuration.cache.ConfigurationBuilder;
import org.infinispan.configuration.global.GlobalConfigurationBuilder;
import org.infinispan.distribution.ch.impl.RESPHashFunctionPartitioner;
import org.infinispan.manager.DefaultCacheManager;
import org.infinispan.remoting.transport.jgroups.JGroupsTransport;
import org.infinispan.server.resp.RespServer;
import org.infinispan.server.resp.configuration.RespServerConfigurationBuilder;

/**
 * One member of an Infinispan cluster, with a RESP endpoint.
 *
 * <p>Arguments: the host, the port for RESP, the port for JGroups, and all members as
 * {@code host[port],host[port]}.
 */
public class InfinispanMember {
  private static final String CACHE = "resp";

  public static void main(String[] args) throws Exception {
    String host = args[0];
    System.setProperty("jgroups.bind.address", host);
    System.setProperty("jgroups.bind.port", args[2]);
    GlobalConfigurationBuilder global = new GlobalConfigurationBuilder();
    global.transport().defaultTransport().addProperty(JGroupsTransport.CONFIGURATION_XML, stack(args[3]));
    DefaultCacheManager manager = new DefaultCacheManager(global.build());
    manager.defineConfiguration(CACHE, twoCopies());
    manager.getCache(CACHE);

    RespServerConfigurationBuilder endpoint = new RespServerConfigurationBuilder();
    endpoint.host(host).port(Integer.parseInt(args[1])).defaultCacheName(CACHE);
    RespServer server = new RespServer();
    server.start(endpoint.build(), manager);
    server.postStart();
    Thread.currentThread().join();
  }

  /** The default TCP stack, which finds the members in a list instead of by multicast. */
  private static String stack(String members) throws IOException {
    String discovery = "<TCPPING initial_hosts=\"" + members + "\" port_range=\"0\"/>";
    try (InputStream file = InfinispanMember.class.getResourceAsStream("/default-configs/default-jgroups-tcp.xml")) {
      return new String(file.readAllBytes()).replaceAll("(?s)<MPING.*?/>", discovery);
    }
  }

  /** The partitioner and the encodings are for the RESP endpoint. */
  private static Configuration twoCopies() {
    ConfigurationBuilder cache = new ConfigurationBuilder();
    cache.clustering().cacheMode(CacheMode.DIST_ASYNC);
    cache.clustering().hash().numOwners(2).keyPartitioner(new RESPHashFunctionPartitioner());
    cache.encoding().key().mediaType(APPLICATION_OCTET_STREAM);
    cache.encoding().value().mediaType(APPLICATION_OCTET_STREAM);
    return cache.build();
  }
}
