<?xml version="1.0" encoding="UTF-8"?>
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>muster.tests</groupId>
  <artifactId>kafka</artifactId>
  <version>0</version>
  <packaging>pom</packaging>
  <description>The jars of a Kafka server, for the manual's recipe</description>
  <properties>
    <muster.built>${project.basedir}/../../../target/clients/${project.artifactId}</muster.built>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <version>3.9.1</version>
    </dependency>
  </dependencies>
  <build>
    <directory>${muster.built}</directory>
  </build>
</project>
