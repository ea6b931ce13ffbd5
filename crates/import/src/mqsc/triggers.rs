//! Triggering: the trigger attributes of a queue and its `PROCESS` become the `trigger` of its `[[queue]]`.

use super::Importer;
use super::objects::Object;
use crate::Fate;
use crate::document::Head;
use postroad_model::name::check_queue_name;
use postroad_model::settings::{QueueSettings, TriggerSettings, TriggerType};
use std::collections::{BTreeMap, BTreeSet};

/// IBM MQ's default of `TRIGINT`, which stands for "never".
const NO_INTERVAL: u64 = 999_999_999;

/// The words of `APPLTYPE`, with the values of their `MQAT_` constants. `DEF` is that of Linux.
const APPLICATION_TYPES: [(&str, i32); 14] = [
    ("CICS", 1),
    ("MVS", 2),
    ("IMS", 3),
    ("OS2", 4),
    ("DOS", 5),
    ("UNIX", 6),
    ("DEF", 6),
    ("OS400", 8),
    ("WINDOWS", 9),
    ("WINDOWSNT", 11),
    ("VMS", 12),
    ("NSK", 13),
    ("NOTESAGENT", 22),
    ("WLM", 31),
];

/// The definitions of other objects that the triggers of queues refer to.
#[derive(Default)]
pub(super) struct Triggers {
    /// For each `PROCESS`, a trigger with its attributes.
    processes: BTreeMap<String, TriggerSettings>,
    /// `TRIGINT` in milliseconds; 0 for none.
    interval: u64,
    /// The initiation queues of the queues that have `TRIGGER`.
    initiation_queues: BTreeSet<String>,
}

impl Triggers {
    /// Whether a trigger writes to this queue.
    pub(super) fn writes_to(&self, queue: &str) -> bool {
        self.initiation_queues.contains(queue)
    }
}

/// A trigger that is off is imported too, because applications turn it on with `MQSET`.
fn is_triggered(object: &Object) -> bool {
    let has_trigger = object.has("TRIGGER") || initiation_queue(object).is_some();
    object.kind == "QLOCAL" && has_trigger && !object.is_transmission()
}

fn initiation_queue(object: &Object) -> Option<&str> {
    Some(object.text("INITQ").trim()).filter(|name| check_queue_name(name).is_ok() && *name != object.name)
}

impl Importer {
    /// Reads the processes and the trigger interval, and returns the other objects.
    pub(super) fn prepare_triggers(&mut self, objects: Vec<Object>) -> Vec<Object> {
        let triggered = || objects.iter().filter(|it| is_triggered(it) && !it.name.starts_with("SYSTEM."));
        let used: BTreeSet<String> = triggered().map(|it| it.text("PROCESS").trim().to_owned()).collect();
        self.triggers.initiation_queues =
            triggered().filter_map(initiation_queue).map(str::to_owned).collect();
        // Every queue manager has these, so scripts do not define them.
        for name in self.triggers.initiation_queues.iter().filter(|name| name.starts_with("SYSTEM.")) {
            let defaults = QueueSettings::default();
            if !objects.iter().any(|object| object.name == *name)
                && let Ok(table) = self.out.define(Head::Queue, name, &defaults, &defaults)
            {
                table.comment("Initiation queue for trigger messages.");
            }
        }
        let mut others = Vec::new();
        for mut object in objects {
            match object.kind {
                "PROCESS" if used.contains(&object.name) => self.process(object),
                "PROCESS" => self.whole(object, Fate::Needless, "no triggered queue uses this process"),
                "QMGR" if !used.is_empty() => {
                    let interval = self.number(&mut object, "TRIGINT", 0..=NO_INTERVAL, "trigger.interval");
                    self.triggers.interval =
                        interval.filter(|ms| *ms < NO_INTERVAL).map_or(0, |ms| ms.max(1));
                    others.push(object);
                }
                _ => others.push(object),
            }
        }
        others
    }

    fn process(&mut self, mut object: Object) {
        let mut text =
            |keyword, setting| self.value(&mut object, keyword, Fate::Taken, setting).unwrap_or_default();
        let mut process = TriggerSettings {
            application_id: text("APPLICID", "trigger.application_id"),
            environment_data: text("ENVRDATA", "trigger.environment_data"),
            user_data: text("USERDATA", "trigger.user_data"),
            ..TriggerSettings::default()
        };
        let word = Some(object.text("APPLTYPE")).filter(|word| !word.is_empty()).unwrap_or("DEF");
        let known = APPLICATION_TYPES.iter().find(|(known, _)| *known == word).map(|(_, number)| *number);
        match known.or_else(|| word.parse().ok()) {
            Some(number) => {
                process.application_type = number;
                self.value(&mut object, "APPLTYPE", Fate::Taken, "trigger.application_type")
            }
            None => {
                self.value(&mut object, "APPLTYPE", Fate::Missing, "the importer does not support this type")
            }
        };
        let note = "imported into the trigger settings of its queues. 'postroad trigger-monitor' does not run APPLICID: add the \
                    command to the monitor's file";
        self.subject(&object, Fate::Changed, note);
        self.triggers.processes.insert(object.name.clone(), process);
        self.value(&mut object, "DESCR", Fate::Needless, "");
        self.rest(object, &[]);
    }

    /// The trigger of a local queue, with the type that it has while it is on. It takes all attributes of the trigger.
    pub(super) fn trigger(&mut self, object: &mut Object) -> Option<Box<TriggerSettings>> {
        let trigger = is_triggered(object).then(|| self.trigger_settings(object));
        let (fate, note) = match &trigger {
            Some(Ok(trigger)) if trigger.trigger_type == TriggerType::Depth => (
                Fate::Changed,
                "mapped to trigger: a depth trigger stays enabled after firing, so the application need not re-enable it",
            ),
            Some(Ok(_)) => (Fate::Taken, "trigger"),
            Some(Err(why)) => (Fate::Missing, why.as_str()),
            None => (Fate::Needless, ""),
        };
        if let Some(switch) = object.take("TRIGGER").or_else(|| object.take("NOTRIGGER")) {
            self.note(&switch, fate, note);
        }
        for keyword in ["INITQ", "PROCESS", "TRIGDATA", "TRIGDPTH", "TRIGMPRI", "TRIGTYPE"] {
            self.value(object, keyword, Fate::Needless, "the queue has no trigger");
        }
        trigger?.ok().map(Box::new)
    }

    fn trigger_settings(&mut self, object: &mut Object) -> Result<TriggerSettings, String> {
        let trigger_type = match object.text("TRIGTYPE") {
            "" | "FIRST" => TriggerType::First,
            "EVERY" => TriggerType::Every,
            "DEPTH" => TriggerType::Depth,
            "NONE" => TriggerType::Off,
            _ => return Err("TRIGTYPE is not FIRST, EVERY, DEPTH or NONE".to_owned()),
        };
        let queue = initiation_queue(object)
            .ok_or("INITQ does not name another queue, so the trigger has no effect in IBM MQ either")?;
        let process = object.text("PROCESS").trim().to_owned();
        let mut trigger = TriggerSettings {
            trigger_type,
            initiation_queue: Some(queue.to_owned()),
            interval: if trigger_type == TriggerType::First { self.triggers.interval } else { 0 },
            data: object.text("TRIGDATA").trim_end().to_owned(),
            process: process.clone(),
            ..self.triggers.processes.get(&process).cloned().unwrap_or_default()
        };
        if let Some(fault) = trigger.faults().first() {
            return Err(fault.sentence("the queue"));
        }
        if self.queues.get(queue).map_or(queue.starts_with("SYSTEM."), |kind| *kind == "QLOCAL") {
            self.value(object, "INITQ", Fate::Taken, "trigger.initiation_queue");
        } else {
            let note = "mapped to trigger.initiation_queue, but the script has no local queue with this name: define the queue";
            self.value(object, "INITQ", Fate::Changed, note);
        }
        if self.triggers.processes.contains_key(&process) {
            self.value(object, "PROCESS", Fate::Taken, "trigger.process");
        } else {
            let note = "mapped to trigger.process, but the script does not define the process: trigger messages contain only its name";
            self.value(object, "PROCESS", Fate::Changed, note);
        }
        self.value(object, "TRIGTYPE", Fate::Taken, "trigger.type");
        self.value(object, "TRIGDATA", Fate::Taken, "trigger.data");
        trigger.depth = self.number(object, "TRIGDPTH", 1..=999_999_999, "trigger.depth").unwrap_or(1);
        trigger.min_priority = self.number(object, "TRIGMPRI", 0..=9, "trigger.min_priority").unwrap_or(0);
        Ok(trigger)
    }
}
