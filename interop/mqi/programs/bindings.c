/* What the Go binding and pymqi need of the headers: untyped arguments, the constants of publish/subscribe, and the MQAI's names. */
#include "common.h"
#include <cmqbc.h>
#include <cmqpsc.h>

int main() {
  void (*put)(MQHCONN, MQHOBJ, PMQVOID, PMQVOID, MQLONG, PMQVOID, PMQLONG, PMQLONG) = MQPUT;
  MQHBAG bag = MQHB_UNUSABLE_HBAG;
  EXPECT(MQRC_HCONN_ERROR, put, MQHC_UNUSABLE_HCONN, 0, &(MQMD){MQMD_DEFAULT}, &(MQPMO){MQPMO_DEFAULT}, 0, nullptr);
  EXPECT(MQRC_FUNCTION_NOT_SUPPORTED, mqCreateBag, MQCBO_ADMIN_BAG, &bag);
  CHECK(strcmp(MQPS_COMMAND_B MQPS_PUBLISH, " MQPSCommand Publish") == 0);
  return 0;
}
