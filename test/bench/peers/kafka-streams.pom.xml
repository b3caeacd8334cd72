<!-- The libraries of FlightViews.java and ClickStreams.java. To fetch them: mvn -f test/bench/peers/kafka-streams.pom.xml dependency:build-classpath -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>tideline</groupId>
  <artifactId>kafka-streams</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka-streams</artifactId>
      <version>4.4.0</version>
    </dependency>
  </dependencies>
</project>
