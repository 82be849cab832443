<configuration xmlns="urn:hornetq">
  <connection-factory name="ConnectionFactory"><ha>true</ha></connection-factory>
  <queue name="DLQ"><entry name="/queue/DLQ"/></queue>
  <queue name="quotes"><durable>false</durable></queue>
  <topic name="news"/>
</configuration>
