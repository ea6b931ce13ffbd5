/* Moves messages from IN to OUT, one in each unit of work, and prints a dot for each. It ends at the first failure. */
#include "common.h"

int main() {
  MQHCONN connection;
  MUST(MQCONN, "QM1", &connection);
  MQHOBJ in = open_queue(connection, "IN", MQOO_INPUT_SHARED), out = open_queue(connection, "OUT", MQOO_OUTPUT);
  for (;;) {
    MQMD md = {MQMD_DEFAULT};
    MQGMO gmo = {MQGMO_DEFAULT};
    MQPMO pmo = {MQPMO_DEFAULT};
    char data[100];
    MQLONG length;
    gmo.Options = MQGMO_SYNCPOINT | MQGMO_WAIT | MQGMO_NO_PROPERTIES;
    gmo.WaitInterval = MQWI_UNLIMITED;
    pmo.Options = MQPMO_SYNCPOINT;
    MUST(MQGET, connection, in, &md, &gmo, sizeof data, data, &length);
    MUST(MQPUT, connection, out, &md, &pmo, length, data);
    MUST(MQCMIT, connection);
    fputc('.', stdout);
    fflush(stdout);
  }
}
