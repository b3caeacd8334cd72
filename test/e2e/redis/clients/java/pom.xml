<!-- Java's libraries for Redis: see Libraries.java. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>tideline</groupId>
  <artifactId>redis-libraries</artifactId>
  <version>1</version>
  <dependencies>
    <!-- The semaphore of 3.50 can lose a wake-up, and a subscription then fails with "Unable to acquire subscription lock". -->
    <dependency>
      <groupId>org.redisson</groupId>
      <artifactId>redisson</artifactId>
      <version>4.9.0</version>
    </dependency>
    <dependency>
      <groupId>redis.clients</groupId>
      <artifactId>jedis</artifactId>
      <version>8.0.2</version>
    </dependency>
    <dependency>
      <groupId>io.lettuce</groupId>
      <artifactId>lettuce-core</artifactId>
      <version>7.9.0.RELEASE</version>
    </dependency>
  </dependencies>
</project>
