<addresses xmlns="urn:activemq:core">
  <address name="DLQ"><anycast><queue name="DLQ"/></anycast></address>
  <address name="DLQ.orders.eu"><anycast><queue name="DLQ.orders.eu"/></anycast></address>
  <address name="orders.eu">
    <anycast><queue name="orders.eu" exclusive="true"><filter string="region = 'EU'"/></queue></anycast>
  </address>
  <address name="rates"><anycast><queue name="rates" last-value-key="currency" ring-size="100"/></anycast></address>
  <address name="prices"><multicast><queue name="audit"/></multicast></address>
  <address name="jobs"><anycast><queue name="jobs-1"/></anycast></address>
</addresses>
