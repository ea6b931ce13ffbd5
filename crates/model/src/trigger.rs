//! The application properties of a trigger message: the fields of IBM MQ's MQTM structure, and the broker's name (TRG-5).

/// The triggered queue: `QName`.
pub const QUEUE: &str = "postroad_trigger_queue";
/// `ProcessName`.
pub const PROCESS: &str = "postroad_trigger_process";
/// `TriggerData`.
pub const DATA: &str = "postroad_trigger_data";
/// `ApplType`, the only number.
pub const APPLICATION_TYPE: &str = "postroad_trigger_application_type";
/// `ApplId`.
pub const APPLICATION_ID: &str = "postroad_trigger_application_id";
/// `EnvData`.
pub const ENVIRONMENT_DATA: &str = "postroad_trigger_environment_data";
/// `UserData`.
pub const USER_DATA: &str = "postroad_trigger_user_data";
/// The broker of the triggered queue: `QMgrName` of MQTMC2.
pub const BROKER: &str = "postroad_trigger_broker";

/// All of them.
pub const PROPERTIES: [&str; 8] =
    [QUEUE, PROCESS, DATA, APPLICATION_TYPE, APPLICATION_ID, ENVIRONMENT_DATA, USER_DATA, BROKER];
