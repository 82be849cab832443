<?xml version="1.0" encoding="UTF-8"?>
<beans xmlns="http://www.springframework.org/schema/beans">
  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="shop" dataDirectory="${activemq.data}"
          schedulerSupport="true">
    <destinations>
      <queue physicalName="Consumer.billing.VirtualTopic.sales"/>
      <topic physicalName="prices.Köln"/>
    </destinations>
    <destinationInterceptors>
      <virtualDestinationInterceptor>
        <virtualDestinations>
          <virtualTopic name="VirtualTopic.>"/>
          <compositeQueue name="orders" forwardOnly="false">
            <forwardTo>
              <filteredDestination selector="total > 1000" queue="orders.audit"/>
            </forwardTo>
          </compositeQueue>
        </virtualDestinations>
      </virtualDestinationInterceptor>
    </destinationInterceptors>
    <destinationPolicy>
      <policyMap>
        <policyEntries>
          <policyEntry topic=">">
            <pendingMessageLimitStrategy>
              <constantPendingMessageLimitStrategy limit="1000"/>
            </pendingMessageLimitStrategy>
          </policyEntry>
          <policyEntry queue="orders.>" memoryLimit="10 mb" allConsumersExclusiveByDefault="true">
            <deadLetterStrategy>
              <individualDeadLetterStrategy queuePrefix="DLQ."/>
            </deadLetterStrategy>
          </policyEntry>
        </policyEntries>
      </policyMap>
    </destinationPolicy>
    <persistenceAdapter>
      <kahaDB directory="${activemq.data}/kahadb"/>
    </persistenceAdapter>
    <plugins>
      <jaasAuthenticationPlugin configuration="activemq"/>
      <authorizationPlugin>
        <map>
          <authorizationMap>
            <authorizationEntries>
              <authorizationEntry queue=">" read="operators" write="operators" admin="operators"/>
              <authorizationEntry topic=">" read="operators" write="operators" admin="operators"/>
              <authorizationEntry queue="orders.>" read="billing" write="shop"/>
              <authorizationEntry queue="Consumer.billing.>" read="billing"/>
              <authorizationEntry topic="VirtualTopic.sales" write="shop"/>
              <authorizationEntry topic="ActiveMQ.Advisory.>" read="shop,billing" admin="shop,billing"/>
            </authorizationEntries>
          </authorizationMap>
        </map>
      </authorizationPlugin>
    </plugins>
    <sslContext>
      <sslContext keyStore="broker.ks" keyStorePassword="hush4"/>
    </sslContext>
    <transportConnectors>
      <transportConnector name="openwire" uri="ssl://0.0.0.0:61617?maximumConnections=1000"/>
      <transportConnector name="mqtt" uri="mqtt://0.0.0.0:1883"/>
    </transportConnectors>
  </broker>
  <import resource="jetty.xml"/>
</beans>
