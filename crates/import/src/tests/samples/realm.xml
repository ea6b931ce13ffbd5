<NirvanaRealm name="hamburg">
  <RealmPermissionSet>
    <RealmACLEntry name="jo" host="*" connectToRealm="true" useAdminAPI="true" fullControl="false" addremoveChannels="false"/>
    <RealmACLEntry groupname="ops" fullControl="true"/>
  </RealmPermissionSet>
  <RealmInterfaces>
    <RealmNSPInterface>
      <RealmInterface adapter="10.0.0.1" port="9000" autostart="true" allowclientconnections="true" backlog="100"/>
    </RealmNSPInterface>
  </RealmInterfaces>
  <ChannelSet>
    <ChannelEntry>
      <ChannelAttributesEntry name="/orders" TTL="60000" capacity="500" EID="0" jmsEngine="true" mergeEngine="false"
                              clusterWide="false" type="PERSISTENT_TYPE"/>
      <StorePropertiesEntry HonorCapacityWhenFull="false" EnableCaching="true"/>
      <ChannelKeySet><ChannelKeyEntry keyName="isin" keyDepth="2"/></ChannelKeySet>
      <ChannelPermissionSet>
        <ChannelACLEntry name="jo" host="*" publish="true" subscribe="true" fullControl="false" purgeEvents="false"
                         useNamedSubcription="true" getLastEID="true"/>
      </ChannelPermissionSet>
      <DurableSet><durableEntry name="billing" outstandingEvents="0" persistent="true" shared="true" serial="false"/></DurableSet>
    </ChannelEntry>
  </ChannelSet>
  <QueueSet>
    <QueueEntry>
      <ChannelAttributesEntry name="/jobs" TTL="1000" capacity="10" type="PERSISTENT_TYPE"/>
      <StorePropertiesEntry HonorCapacityWhenFull="true"/>
      <QueuePermissionSet><QueueACLEntry groupname="staff" push="true" pop="true" peek="true" purge="false"/></QueuePermissionSet>
    </QueueEntry>
  </QueueSet>
</NirvanaRealm>
