<?xml version="1.0" encoding="UTF-8"?>
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>muster.tests</groupId>
  <artifactId>dubbo</artifactId>
  <version>0</version>
  <description>A Dubbo provider and consumer that find each other, and are configured, through Muster</description>
  <properties>
    <maven.compiler.release>25</maven.compiler.release>
    <muster.built>${project.basedir}/../../../target/clients/${project.artifactId}</muster.built>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <dubbo.version>3.3.7</dubbo.version>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.apache.dubbo</groupId>
      <artifactId>dubbo</artifactId>
      <version>${dubbo.version}</version>
    </dependency>
    <!-- no Spring in it: the Nacos SDK in the version that Dubbo chose -->
    <dependency>
      <groupId>org.apache.dubbo</groupId>
      <artifactId>dubbo-nacos-spring-boot-starter</artifactId>
      <version>${dubbo.version}</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>2.0.17</version>
    </dependency>
  </dependencies>
  <build>
    <!-- everything built lives in the one target folder: tests/run says where -->
    <directory>${muster.built}</directory>
  </build>
</project>
