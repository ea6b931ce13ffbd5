package com.ibm.msg.client.jakarta.wmq.compat.jms.internal;

/** Many applications import the older constants by this name. Source of the name: Microcks (Apache-2.0). */
public interface JMSC extends com.ibm.mq.jakarta.jms.JMSC {}
