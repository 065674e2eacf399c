<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>jackdaw</groupId>
  <artifactId>infinispan-rival</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.infinispan</groupId>
      <artifactId>infinispan-server-resp</artifactId>
      <version>15.2.6.Final</version>
    </dependency>
  </dependencies>
</project>
