<broker brokerName="east" persistent="true" advisorySupport="true" useJmx="true" schedulerSupport="false" dataDirectory="data"
        populateJMSXUserID="true" deleteAllMessagesOnStartup="false" offlineDurableSubscriberTimeout="60000"
        schedulePeriodForDestinationPurge="10000">
  <destinations><queue physicalName="jobs,audit"/></destinations>
  <destinationPolicy><policyMap><policyEntries>
    <policyEntry queue="jobs.>,orders" prioritizedMessages="true" allConsumersExclusiveByDefault="true" useConsumerPriority="true"
                 queuePrefetch="10" strictOrderDispatch="false" gcInactiveDestinations="true" inactiveTimeoutBeforeGC="30000"
                 persistJMSRedelivered="true" consumersBeforeDispatchStarts="2" maxPageSize="200" advisoryWhenFull="false">
      <deadLetterStrategy>
        <individualDeadLetterStrategy queuePrefix="DLQ." processExpired="true" processNonPersistent="true" expiration="60000"/>
      </deadLetterStrategy>
    </policyEntry>
    <policyEntry queue="small" producerFlowControl="true" memoryLimit="1048576">
      <pendingQueuePolicy><vmQueueCursor/></pendingQueuePolicy>
    </policyEntry>
    <policyEntry topic=">" topicPrefetch="100">
      <pendingMessageLimitStrategy><constantPendingMessageLimitStrategy limit="1000"/></pendingMessageLimitStrategy>
      <subscriptionRecoveryPolicy><fixedCountSubscriptionRecoveryPolicy maximumSize="10"/></subscriptionRecoveryPolicy>
    </policyEntry>
  </policyEntries></policyMap></destinationPolicy>
  <destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>
    <virtualTopic name="VirtualTopic.>" prefix="Consumer.*." selectorAware="false"/>
    <compositeQueue name="sold" forwardOnly="false">
      <forwardTo><queue physicalName="audit"/><filteredDestination queue="big" selector="n > 1"/></forwardTo>
    </compositeQueue>
    <compositeTopic name="prices" forwardOnly="false"><forwardTo><topic physicalName="ticker"/></forwardTo></compositeTopic>
  </virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>
  <networkConnectors>
    <networkConnector name="west" uri="static:(tcp://west:61616)?maxReconnectDelay=8000" duplex="true" networkTTL="4" prefetchSize="10"
                      conduitSubscriptions="true" decreaseNetworkConsumerPriority="true" dynamicOnly="true" staticBridge="false"
                      bridgeTempDestinations="true" userName="bridge" password="made-up">
      <excludedDestinations><queue physicalName="private.>,payroll"/></excludedDestinations>
    </networkConnector>
  </networkConnectors>
  <systemUsage><systemUsage sendFailIfNoSpace="true">
    <memoryUsage><memoryUsage limit="1073741824"/></memoryUsage>
    <storeUsage><storeUsage limit="10737418240"/></storeUsage>
  </systemUsage></systemUsage>
  <plugins>
    <simpleAuthenticationPlugin anonymousAccessAllowed="false"><users>
      <authenticationUser username="bridge" password="made-up" groups="links,staff"/>
    </users></simpleAuthenticationPlugin>
    <authorizationPlugin><map><authorizationMap><authorizationEntries>
      <authorizationEntry queue=">" topic=">" read="links" write="links"/>
      <authorizationEntry queue="jobs.>,orders" read="staff,ops" write="staff,shops" admin="ops"/>
      <authorizationEntry topic="ActiveMQ.Advisory.>,PRICES.>" read="staff" write="feeds"/>
    </authorizationEntries></authorizationMap></map></authorizationPlugin>
    <redeliveryPlugin fallbackToDeadLetter="true" sendToDlqIfMaxRetriesExceeded="true"><redeliveryPolicyMap><redeliveryPolicyMap>
      <defaultEntry>
        <redeliveryPolicy maximumRedeliveries="4" initialRedeliveryDelay="2000" useExponentialBackOff="true" backOffMultiplier="2"/>
      </defaultEntry>
    </redeliveryPolicyMap></redeliveryPolicyMap></redeliveryPlugin>
    <timeStampingBrokerPlugin ttlCeiling="60000" zeroExpirationOverride="60000"/>
  </plugins>
  <transportConnectors>
    <transportConnector uri="ssl://0.0.0.0:61617?needClientAuth=true&amp;transport.enabledProtocols=TLSv1.3&amp;maximumConnections=1000&amp;wireFormat.maxFrameSize=10485760"/>
  </transportConnectors>
</broker>
