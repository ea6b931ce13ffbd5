//! The MQAI is not supported. Bindings look up its calls when they load the library, so each exists and returns a reason code.

use super::{complete, fail, mq};

type Pointer = *mut std::ffi::c_void;

macro_rules! unsupported {
    ($($call:ident($($type:ty),*);)*) => {$(
        #[unsafe(no_mangle)]
        #[allow(non_snake_case, clippy::too_many_arguments, reason = "MQAI defines the signature")]
        unsafe extern "C" fn $call($(_: $type,)* completion: *mut i32, reason: *mut i32) {
            let refuse = || Err(fail(mq::MQRC_FUNCTION_NOT_SUPPORTED, "MQAI is not supported: send PCF messages"));
            // SAFETY: the caller vouches for both pointers.
            unsafe { complete(stringify!($call), completion, reason, refuse) }
        }
    )*};
}

unsupported! {
    mqAddBag(i32, i32, i32);
    mqAddByteString(i32, i32, i32, Pointer);
    mqAddByteStringFilter(i32, i32, i32, Pointer, i32);
    mqAddInquiry(i32, i32);
    mqAddInteger(i32, i32, i32);
    mqAddInteger64(i32, i32, i64);
    mqAddIntegerFilter(i32, i32, i32, i32);
    mqAddString(i32, i32, i32, Pointer);
    mqAddStringFilter(i32, i32, i32, Pointer, i32);
    mqBagToBuffer(i32, i32, i32, Pointer, Pointer);
    mqBufferToBag(i32, i32, Pointer, i32);
    mqClearBag(i32);
    mqCountItems(i32, i32, Pointer);
    mqCreateBag(i32, Pointer);
    mqDeleteBag(Pointer);
    mqDeleteItem(i32, i32, i32);
    mqExecute(i32, i32, i32, i32, i32, i32, i32);
    mqGetBag(i32, i32, Pointer, Pointer, i32);
    mqInquireBag(i32, i32, i32, Pointer);
    mqInquireByteString(i32, i32, i32, i32, Pointer, Pointer);
    mqInquireByteStringFilter(i32, i32, i32, i32, Pointer, Pointer, Pointer);
    mqInquireInteger(i32, i32, i32, Pointer);
    mqInquireInteger64(i32, i32, i32, Pointer);
    mqInquireIntegerFilter(i32, i32, i32, Pointer, Pointer);
    mqInquireItemInfo(i32, i32, i32, Pointer, Pointer);
    mqInquireString(i32, i32, i32, i32, Pointer, Pointer, Pointer);
    mqInquireStringFilter(i32, i32, i32, i32, Pointer, Pointer, Pointer, Pointer);
    mqPad(Pointer, i32, Pointer);
    mqPutBag(i32, i32, Pointer, Pointer, i32);
    mqSetByteString(i32, i32, i32, i32, Pointer);
    mqSetByteStringFilter(i32, i32, i32, i32, Pointer, i32);
    mqSetInteger(i32, i32, i32, i32);
    mqSetInteger64(i32, i32, i32, i64);
    mqSetIntegerFilter(i32, i32, i32, i32, i32);
    mqSetString(i32, i32, i32, i32, Pointer);
    mqSetStringFilter(i32, i32, i32, i32, Pointer, i32);
    mqTrim(i32, Pointer, Pointer);
    mqTruncateBag(i32, i32);
}
