<?xml version="1.0" encoding="UTF-8"?>
<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>muster.tests</groupId>
    <artifactId>java-common</artifactId>
    <version>0</version>
    <relativePath>../java-common/pom.xml</relativePath>
  </parent>
  <artifactId>java-2.3</artifactId>
  <description>Drives the unmodified Nacos SDK 2.3 for Java, which does not log in again after a 403</description>
  <dependencies>
    <dependency>
      <groupId>com.alibaba.nacos</groupId>
      <artifactId>nacos-client</artifactId>
      <version>2.3.2</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
    </dependency>
  </dependencies>
  <build>
    <sourceDirectory>${project.basedir}/../java-2</sourceDirectory>
  </build>
</project>
