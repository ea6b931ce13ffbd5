package com.ibm.msg.client.jakarta.jms;

/** Names of properties that do not depend on the provider. Each group names its source, which `clients/jms/README.md` describes. */
public interface JmsConstants {
    // Source: starter list.
    String ASYNC_EXCEPTIONS = "XMSC_ASYNC_EXCEPTIONS";
    String CLIENT_ID = "XMSC_CLIENT_ID";
    String DELIVERY_MODE = "deliveryMode";
    String PRIORITY = "priority";
    String TIME_TO_LIVE = "timeToLive";
    String USERID = "XMSC_USERID";
    String USER_AUTHENTICATION_MQCSP = "XMSC_USER_AUTHENTICATION_MQCSP";
    String TOKEN_CLIENT_ID = "XMSC_TOKEN_CLIENT_ID";
    String TOKEN_ENDPOINT = "XMSC_TOKEN_ENDPOINT";
    String TOKEN_HTTPS_CERT_VALIDATION_POLICY = "XMSC_TOKEN_HTTPS_CERT_VALIDATION_POLICY";
    String TOKEN_SSL_SOCKET_FACTORY = "XMSC_TOKEN_SSL_SOCKET_FACTORY";
    String JMS_CORRELATIONID = "JMSCorrelationID";
    String JMS_DELIVERY_MODE = "JMSDeliveryMode";
    String JMS_DESTINATION = "JMSDestination";
    String JMS_EXPIRATION = "JMSExpiration";
    String JMS_IBM_CHARACTER_SET = "JMS_IBM_Character_Set";
    String JMS_IBM_ENCODING = "JMS_IBM_Encoding";
    String JMS_IBM_FEEDBACK = "JMS_IBM_Feedback";
    String JMS_IBM_FORMAT = "JMS_IBM_Format";
    String JMS_IBM_LAST_MSG_IN_GROUP = "JMS_IBM_Last_Msg_In_Group";
    String JMS_IBM_MQMD_ACCOUNTINGTOKEN = "JMS_IBM_MQMD_AccountingToken";
    String JMS_IBM_MQMD_APPLIDENTITYDATA = "JMS_IBM_MQMD_ApplIdentityData";
    String JMS_IBM_MQMD_APPLORIGINDATA = "JMS_IBM_MQMD_ApplOriginData";
    String JMS_IBM_MQMD_BACKOUTCOUNT = "JMS_IBM_MQMD_BackoutCount";
    String JMS_IBM_MQMD_CODEDCHARSETID = "JMS_IBM_MQMD_CodedCharSetId";
    String JMS_IBM_MQMD_CORRELID = "JMS_IBM_MQMD_CorrelId";
    String JMS_IBM_MQMD_ENCODING = "JMS_IBM_MQMD_Encoding";
    String JMS_IBM_MQMD_EXPIRY = "JMS_IBM_MQMD_Expiry";
    String JMS_IBM_MQMD_FEEDBACK = "JMS_IBM_MQMD_Feedback";
    String JMS_IBM_MQMD_FORMAT = "JMS_IBM_MQMD_Format";
    String JMS_IBM_MQMD_GROUPID = "JMS_IBM_MQMD_GroupId";
    String JMS_IBM_MQMD_MSGFLAGS = "JMS_IBM_MQMD_MsgFlags";
    String JMS_IBM_MQMD_MSGID = "JMS_IBM_MQMD_MsgId";
    String JMS_IBM_MQMD_MSGSEQNUMBER = "JMS_IBM_MQMD_MsgSeqNumber";
    String JMS_IBM_MQMD_MSGTYPE = "JMS_IBM_MQMD_MsgType";
    String JMS_IBM_MQMD_OFFSET = "JMS_IBM_MQMD_Offset";
    String JMS_IBM_MQMD_ORIGINALLENGTH = "JMS_IBM_MQMD_OriginalLength";
    String JMS_IBM_MQMD_PERSISTENCE = "JMS_IBM_MQMD_Persistence";
    String JMS_IBM_MQMD_PRIORITY = "JMS_IBM_MQMD_Priority";
    String JMS_IBM_MQMD_PUTAPPLNAME = "JMS_IBM_MQMD_PutApplName";
    String JMS_IBM_MQMD_PUTAPPLTYPE = "JMS_IBM_MQMD_PutApplType";
    String JMS_IBM_MQMD_PUTDATE = "JMS_IBM_MQMD_PutDate";
    String JMS_IBM_MQMD_PUTTIME = "JMS_IBM_MQMD_PutTime";
    String JMS_IBM_MQMD_REPLYTOQ = "JMS_IBM_MQMD_ReplyToQ";
    String JMS_IBM_MQMD_REPLYTOQMGR = "JMS_IBM_MQMD_ReplyToQMgr";
    String JMS_IBM_MQMD_REPORT = "JMS_IBM_MQMD_Report";
    String JMS_IBM_MQMD_USERIDENTIFIER = "JMS_IBM_MQMD_UserIdentifier";
    String JMS_IBM_MSGTYPE = "JMS_IBM_MsgType";
    String JMS_IBM_PUTAPPLTYPE = "JMS_IBM_PutApplType";
    String JMS_IBM_PUTDATE = "JMS_IBM_PutDate";
    String JMS_IBM_PUTTIME = "JMS_IBM_PutTime";
    String JMS_IBM_REPORT_COA = "JMS_IBM_Report_COA";
    String JMS_IBM_REPORT_COD = "JMS_IBM_Report_COD";
    String JMS_IBM_REPORT_DISCARD_MSG = "JMS_IBM_Report_Discard_Msg";
    String JMS_IBM_REPORT_EXCEPTION = "JMS_IBM_Report_Exception";
    String JMS_IBM_REPORT_EXPIRATION = "JMS_IBM_Report_Expiration";
    String JMS_IBM_REPORT_NAN = "JMS_IBM_Report_NAN";
    String JMS_IBM_REPORT_PAN = "JMS_IBM_Report_PAN";
    String JMS_IBM_REPORT_PASS_CORREL_ID = "JMS_IBM_Report_Pass_Correl_ID";
    String JMS_IBM_REPORT_PASS_DISCARD_AND_EXPIRY = "JMS_IBM_Report_Pass_Discard_And_Expiry";
    String JMS_IBM_REPORT_PASS_MSG_ID = "JMS_IBM_Report_Pass_Msg_ID";
    String JMS_IBM_RETAIN = "JMS_IBM_Retain";
    String JMS_MESSAGEID = "JMSMessageID";
    String JMS_PRIORITY = "JMSPriority";
    String JMS_REDELIVERED = "JMSRedelivered";
    String JMS_REPLYTO = "JMSReplyto";
    String JMS_TIMESTAMP = "JMSTimestamp";
    String JMS_TYPE = "JMSType";
    String JMSX_APPID = "JMSXAppID";
    String JMSX_DELIVERY_COUNT = "JMSXDeliveryCount";
    String JMSX_GROUPID = "JMSXGroupID";
    String JMSX_GROUPSEQ = "JMSXGroupSeq";
    String JMSX_USERID = "JMSXUserID";

    // Source: starter jar.
    String PASSWORD = "XMSC_PASSWORD";

    // Source: bindings file.
    String WMQ_PROVIDER = "com.ibm.msg.client.wmq";
    int ASYNC_EXCEPTIONS_CONNECTIONBROKEN = 1;

    // Source: IBM's documentation.
    int ASYNC_EXCEPTIONS_ALL = -1;

    // Source: unconfirmed.
    String JAKARTA_WMQ_PROVIDER = "com.ibm.msg.client.jakarta" + ".wmq";
    String TOKEN_CLIENT_SECRET = "XMSC_TOKEN_CLIENT_SECRET";
    int RETAIN_PUBLICATION = 1;
}
