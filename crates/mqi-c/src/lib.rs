//! `libmqm_r.so`: the verbs of `postroad-mqi` for C and COBOL (MQI-1, MQI-18).
//!
//! This is the only crate with unsafe code. It copies the caller's memory into values and back, and decides nothing about messages.
//! No panic leaves it.
//!
//! # Safety
//! Every function trusts what MQI demands of its caller: a pointer is null, or leads to as many bytes as its type, the structure's
//! version or its length argument says. Nothing needs to be aligned, because COBOL does not align its records.

mod connect;
mod memory;
mod messages;
mod mqai;
mod properties;

use libmqm_sys as mq;
use postroad_mqi::{Result, Warning, fail};
use std::ffi::c_void;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Runs a verb, and stores its completion code and reason. Without a place for both, it is not run.
///
/// # Safety
/// Both pointers are null or writable.
unsafe fn complete(
    verb: &str,
    completion: *mut i32,
    reason: *mut i32,
    run: impl FnOnce() -> Result<Warning>,
) {
    let result = match completion.is_null() || reason.is_null() {
        true => Err(fail(mq::MQRC_NULL_POINTER, "CompCode or Reason is null")),
        false => catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|_| {
            Err(fail(mq::MQRC_UNEXPECTED_ERROR, "internal error in the library: please report this"))
        }),
    };
    let codes = match result {
        Ok(None) => [mq::MQCC_OK, mq::MQRC_NONE],
        Ok(Some(reason)) => [mq::MQCC_WARNING, reason],
        Err(failure) => {
            // The log must not keep the caller from its reason code.
            drop(catch_unwind(|| postroad_mqi::report(verb, &failure)));
            [mq::MQCC_FAILED, failure.reason]
        }
    };
    for (place, code) in [completion, reason].into_iter().zip(codes).filter(|(place, _)| !place.is_null()) {
        // SAFETY: it is not null, so the caller vouches for it.
        unsafe { place.write_unaligned(code) };
    }
}

/// Exports each verb twice: under its name for C, and with the prefix `postroad_cobol_` and every argument by reference.
/// `value(TYPE, REASON)` is an argument that C passes by value, with the reason for a null reference.
macro_rules! verbs {
    ($($verb:ident = $run:path, ($($argument:ident: $how:ident $(($type:ty, $null:ident))?),*);)*) => {$(
        #[doc = concat!("`", stringify!($verb), "`.\n\n# Safety\nSee the crate's page.")]
        #[unsafe(no_mangle)]
        #[allow(non_snake_case, clippy::too_many_arguments, reason = "MQI defines the signature")]
        pub unsafe extern "C" fn $verb($($argument: verbs!(@type $how $($type)?),)* completion: *mut i32, reason: *mut i32) {
            // SAFETY: the caller vouches for every pointer.
            unsafe { complete(stringify!($verb), completion, reason, || $run($(verbs!(@c $how $argument)),*)) }
        }

        const _: () = {
            #[unsafe(export_name = concat!("postroad_cobol_", stringify!($verb)))]
            #[allow(clippy::too_many_arguments, reason = "MQI defines the signature")]
            unsafe extern "C" fn by_reference($($argument: *mut c_void,)* completion: *mut i32, reason: *mut i32) {
                // SAFETY: the caller vouches for every pointer.
                unsafe { complete(stringify!($verb), completion, reason, || $run($(verbs!(@cobol $how $argument $($null)?)),*)) }
            }
        };
    )*};
    (@type value $type:ty) => { $type };
    (@type pointer) => { *mut c_void };
    (@c value $argument:ident) => { $argument };
    (@c pointer $argument:ident) => { $argument.cast() };
    (@cobol value $argument:ident $null:ident) => { memory::read($argument.cast(), mq::$null)? };
    (@cobol pointer $argument:ident) => { $argument.cast() };
}

verbs! {
    MQCONN = connect::connect, (name: pointer, handle: pointer);
    MQCONNX = connect::connect_with, (name: pointer, options: pointer, handle: pointer);
    MQDISC = connect::disconnect, (handle: pointer);
    MQBEGIN = connect::begin, (connection: value(i32, MQRC_HCONN_ERROR), options: pointer);
    MQCMIT = connect::commit, (connection: value(i32, MQRC_HCONN_ERROR));
    MQBACK = connect::back_out, (connection: value(i32, MQRC_HCONN_ERROR));
    MQSTAT = connect::status, (connection: value(i32, MQRC_HCONN_ERROR), kind: value(i32, MQRC_STAT_TYPE_ERROR), status: pointer);
    MQOPEN = messages::open, (connection: value(i32, MQRC_HCONN_ERROR), od: pointer, options: value(i32, MQRC_OPTIONS_ERROR), handle: pointer);
    MQCLOSE = messages::close, (connection: value(i32, MQRC_HCONN_ERROR), handle: pointer, options: value(i32, MQRC_OPTIONS_ERROR));
    MQPUT = messages::put, (connection: value(i32, MQRC_HCONN_ERROR), handle: value(i32, MQRC_HOBJ_ERROR), md: pointer, pmo: pointer,
        length: value(i32, MQRC_BUFFER_LENGTH_ERROR), buffer: pointer);
    MQPUT1 = messages::put_one, (connection: value(i32, MQRC_HCONN_ERROR), od: pointer, md: pointer, pmo: pointer,
        length: value(i32, MQRC_BUFFER_LENGTH_ERROR), buffer: pointer);
    MQGET = messages::get, (connection: value(i32, MQRC_HCONN_ERROR), handle: value(i32, MQRC_HOBJ_ERROR), md: pointer, gmo: pointer,
        length: value(i32, MQRC_BUFFER_LENGTH_ERROR), buffer: pointer, data_length: pointer);
    MQINQ = messages::inquire, (connection: value(i32, MQRC_HCONN_ERROR), handle: value(i32, MQRC_HOBJ_ERROR),
        count: value(i32, MQRC_SELECTOR_COUNT_ERROR), selectors: pointer, integer_count: value(i32, MQRC_INT_ATTR_COUNT_ERROR), integers: pointer,
        length: value(i32, MQRC_CHAR_ATTR_LENGTH_ERROR), characters: pointer);
    MQSET = messages::set, (connection: value(i32, MQRC_HCONN_ERROR), handle: value(i32, MQRC_HOBJ_ERROR),
        count: value(i32, MQRC_SELECTOR_COUNT_ERROR), selectors: pointer, integer_count: value(i32, MQRC_INT_ATTR_COUNT_ERROR), integers: pointer,
        length: value(i32, MQRC_CHAR_ATTR_LENGTH_ERROR), characters: pointer);
    MQSUB = messages::subscribe, (connection: value(i32, MQRC_HCONN_ERROR), sd: pointer, queue: pointer, subscription: pointer);
    MQSUBRQ = messages::request_publications, (connection: value(i32, MQRC_HCONN_ERROR), handle: value(i32, MQRC_HOBJ_ERROR),
        action: value(i32, MQRC_ACTION_ERROR), options: pointer);
    MQCB = messages::manage_callback, (connection: value(i32, MQRC_HCONN_ERROR), operation: value(i32, MQRC_OPERATION_ERROR), cbd: pointer,
        handle: value(i32, MQRC_HOBJ_ERROR), md: pointer, gmo: pointer);
    MQCTL = messages::control, (connection: value(i32, MQRC_HCONN_ERROR), operation: value(i32, MQRC_OPERATION_ERROR), options: pointer);
    MQCRTMH = properties::create, (connection: value(i32, MQRC_HCONN_ERROR), options: pointer, handle: pointer);
    MQDLTMH = properties::delete, (connection: value(i32, MQRC_HCONN_ERROR), handle: pointer, options: pointer);
    MQSETMP = properties::set, (connection: value(i32, MQRC_HCONN_ERROR), handle: value(i64, MQRC_HMSG_ERROR), options: pointer, name: pointer,
        pd: pointer, kind: value(i32, MQRC_PROPERTY_TYPE_ERROR), length: value(i32, MQRC_BUFFER_LENGTH_ERROR), buffer: pointer);
    MQINQMP = properties::inquire, (connection: value(i32, MQRC_HCONN_ERROR), handle: value(i64, MQRC_HMSG_ERROR), options: pointer, name: pointer,
        pd: pointer, kind: pointer, length: value(i32, MQRC_BUFFER_LENGTH_ERROR), buffer: pointer, data_length: pointer);
    MQDLTMP = properties::remove, (connection: value(i32, MQRC_HCONN_ERROR), handle: value(i64, MQRC_HMSG_ERROR), options: pointer, name: pointer);
    MQMHBUF = properties::to_buffer, (connection: value(i32, MQRC_HCONN_ERROR), handle: value(i64, MQRC_HMSG_ERROR), options: pointer, name: pointer,
        md: pointer, length: value(i32, MQRC_BUFFER_LENGTH_ERROR), buffer: pointer, data_length: pointer);
    MQBUFMH = properties::from_buffer, (connection: value(i32, MQRC_HCONN_ERROR), handle: value(i64, MQRC_HMSG_ERROR), options: pointer,
        md: pointer, length: value(i32, MQRC_BUFFER_LENGTH_ERROR), buffer: pointer, data_length: pointer);
}
