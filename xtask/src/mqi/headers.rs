//! The C headers, and the C source of the COBOL entry points.

use std::collections::{BTreeMap, BTreeSet};

use super::interface::{Declared, Interface, Part, Shape, Value, number};

const COMMON: &str = "\
#include <stddef.h>
#define MQENTRY
#define MQPOINTER *
#define MQ_64_BIT
#define MQVS_USE_VSLENGTH (-1)
#define MQPROP_INQUIRE_ALL (MQPTR)\"%\", 0, 0, 1, MQCCSI_APPL
#define MQPROP_INQUIRE_ALL_USR (MQPTR)\"usr.%\", 0, 0, 5, MQCCSI_APPL
";

/// The headers by their file names.
pub(super) fn all(interface: &Interface) -> Vec<(&'static str, String)> {
    let callback = "typedef void MQCB_FUNCTION(MQHCONN, PMQVOID, PMQVOID, PMQVOID, PMQCBC);\n\
                    typedef MQCB_FUNCTION *PMQCB_FUNCTION;\n";
    let prototypes: String =
        interface.mqi.functions.iter().map(|it| prototype(interface, it) + ";\n").collect();
    let mqi = format!("{COMMON}{}{callback}{prototypes}", declarations(interface, &interface.mqi));
    let files = [
        ("cmqc.h", mqi),
        (
            "cmqxc.h",
            "/* MQCD and its constants are in cmqc.h. Exits are not supported. */\n#include \"cmqc.h\"\n"
                .to_owned(),
        ),
        ("cmqcfc.h", format!("#include \"cmqc.h\"\n{}", declarations(interface, &interface.pcf))),
        ("cmqpsc.h", format!("#include \"cmqc.h\"\n{}", super::pubsub::constants())),
        ("cmqbc.h", bags(interface)),
        ("cmqstrc.h", format!("#include \"cmqc.h\"\n{}", names(interface))),
    ];
    files.map(|(name, body)| (name, framed(name, &body))).into()
}

fn framed(name: &str, body: &str) -> String {
    let guard = format!("{}_INCLUDED", name[1..].trim_end_matches(".h").to_uppercase());
    format!(
        "/* {} */\n#ifndef {guard}\n#define {guard}\n#ifdef __cplusplus\nextern \"C\" {{\n#endif\n\
         {body}#ifdef __cplusplus\n}}\n#endif\n#endif\n",
        super::ORIGIN
    )
}

fn declared((name, of): &Declared) -> String {
    format!("{} {name}{}", of.name, of.count.map_or_else(String::new, |count| format!("[{count}]")))
}

/// IBM declares every structure but `MQCNO` as `PMQVOID`. Go's binding compiles only with those types.
fn prototype(interface: &Interface, (name, parameters): &(String, Vec<Declared>)) -> String {
    let is_structure = |it: &str| interface.mqi.structures.iter().any(|(name, _)| name == it);
    let parameter = |it: &Declared| match it.1.name.strip_suffix(" *") {
        Some(target) if target != "MQCNO" && is_structure(target) => format!("PMQVOID {}", it.0),
        _ => declared(it),
    };
    format!("void {name}({})", parameters.iter().map(parameter).collect::<Vec<_>>().join(", "))
}

/// The library has no MQAI. Bindings compile with its calls, and each returns a reason code.
fn bags(interface: &Interface) -> String {
    let functions: String =
        interface.mqai.functions.iter().map(|it| prototype(interface, it) + ";\n").collect();
    format!("#include \"cmqc.h\"\n{}{functions}", declarations(interface, &interface.mqai))
}

fn declarations(interface: &Interface, part: &Part) -> String {
    let mut lines: Vec<String> = part.constants.iter().map(|(name, value)| constant(name, value)).collect();
    lines.extend(part.structures.iter().map(|(name, _)| format!("typedef struct tag{name} {name};")));
    lines.extend(part.aliases.iter().map(|alias| format!("typedef {};", declared(alias))));
    let pointers = part.aliases.iter().filter(|(name, _)| name.starts_with("PMQ") && name != "PMQCD");
    lines.extend(pointers.map(|(name, _)| format!("typedef {name} *P{name};")));
    for (name, fields) in &part.structures {
        let members: String = fields.iter().map(|field| format!("  {};\n", declared(field))).collect();
        lines.push(format!("struct tag{name} {{\n{members}}};"));
        let own = interface.initial.iter().filter(|(it, _)| it.starts_with(&format!("{name}_")));
        lines.extend(
            own.map(|(it, memory)| format!("#define {it} {}", initialiser(interface, fields, memory))),
        );
    }
    lines.join("\n") + "\n"
}

fn constant(name: &str, value: &Value) -> String {
    match value {
        Value::Number(number) if *number == i64::from(i32::MIN) => {
            format!("#define {name} (-2147483647 - 1)")
        }
        Value::Number(number) if *number < 0 => format!("#define {name} ({number})"),
        Value::Number(number) => format!("#define {name} {number}"),
        Value::Character(byte) => format!("#define {name} {}", characters(&[*byte])),
        Value::Bytes(bytes) => {
            let text: String = bytes.iter().map(|byte| escaped(*byte)).collect();
            format!("#define {name} \"{text}\"\n#define {name}_ARRAY {}", characters(bytes))
        }
    }
}

fn escaped(byte: u8) -> String {
    match byte.is_ascii_alphanumeric() || b" *.!_".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("\\{byte:03o}"),
    }
}

pub(super) fn characters(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("'{}'", escaped(*byte))).collect::<Vec<_>>().join(",")
}

fn initialiser(interface: &Interface, fields: &[Declared], memory: &[u8]) -> String {
    let values = interface.lay_out(fields).into_iter().zip(fields).map(|((_, shape, place), (_, of))| {
        let bytes = &memory[place];
        match shape {
            Shape::Text(1) | Shape::Bytes(1) if of.count.is_none() => characters(bytes),
            Shape::Text(_) | Shape::Bytes(_) => {
                format!("{{{}}}", characters(&bytes[..=bytes.iter().rposition(|it| *it != 0).unwrap_or(0)]))
            }
            Shape::Numbers { count: None, .. } => number(bytes).to_string(),
            Shape::Numbers { width, .. } => {
                format!(
                    "{{{}}}",
                    bytes.chunks(width).map(|it| number(it).to_string()).collect::<Vec<_>>().join(",")
                )
            }
            Shape::Pointer => "NULL".to_owned(),
            Shape::Structure(inner) => format!("{{{}}}", initialiser(interface, inner, bytes)),
        }
    });
    values.collect::<Vec<_>>().join(", ")
}

/// `MQRC_STR(reason)` and its like: the name of a number, for each prefix.
fn names(interface: &Interface) -> String {
    let mut groups: BTreeMap<&str, (BTreeSet<i64>, String)> = BTreeMap::new();
    for (name, value) in interface.mqi.constants.iter().chain(&interface.pcf.constants) {
        let is_bound = ["_FIRST", "_LAST", "_LAST_USED"].iter().any(|it| name.ends_with(it));
        if let (Some((prefix, _)), Value::Number(number), false) = (name.split_once('_'), value, is_bound) {
            let (seen, cases) = groups.entry(prefix).or_default();
            if seen.insert(*number) {
                *cases += &format!("  case {number}: return (char *)\"{name}\";\n");
            }
        }
    }
    let function = |(prefix, (_, cases)): (&str, (_, String))| {
        format!(
            "static __inline__ char *{prefix}_STR(MQLONG v) {{\n  switch (v) {{\n{cases}  }}\n  return (char *)\"\";\n}}\n"
        )
    };
    groups.into_iter().map(function).collect()
}

/// COBOL passes everything by reference under the same names, and takes the result for its `RETURN-CODE`.
pub(super) fn cobol_entry_points(interface: &Interface) -> String {
    let entry = |(name, parameters): &(String, Vec<Declared>)| {
        let each = |prefix: &str| {
            parameters.iter().map(|(it, _)| format!("{prefix}{it}")).collect::<Vec<_>>().join(", ")
        };
        let (formal, actual) = (each("void *"), each(""));
        format!(
            "void postroad_cobol_{name}({formal});\nint {name}({formal}) {{ postroad_cobol_{name}({actual}); return 0; }}\n"
        )
    };
    interface.mqi.functions.iter().map(entry).collect()
}
