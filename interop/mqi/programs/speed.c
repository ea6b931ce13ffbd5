/* speed QUEUE COUNT PERSISTENT: puts per second and gets per second, with 1 KiB. speed COUNT: KiB for each connection. */
#include "common.h"
#include <time.h>

static double now() {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static long resident_kib() {
  char line[200];
  long size = 0;
  FILE *status = fopen("/proc/self/status", "r");
  while (fgets(line, sizeof line, status) && sscanf(line, "VmRSS: %ld", &size) != 1) {
  }
  fclose(status);
  return size;
}

static void exchange(const char *name, int count, bool is_persistent, double *rates) {
  static char data[1024];
  MQCNO cno = {MQCNO_DEFAULT};
  MQPMO pmo = {MQPMO_DEFAULT};
  MQGMO gmo = {MQGMO_DEFAULT};
  MQHCONN connection;
  MQLONG length;
  cno.Options = MQCNO_HANDLE_SHARE_BLOCK;
  MUST(MQCONNX, "QM1", &cno, &connection);
  MQHOBJ queue = open_queue(connection, name, MQOO_INPUT_SHARED | MQOO_OUTPUT);
  for (int gets = 0; gets < 2; gets++) {
    double began = now();
    for (int i = 0; i < count; i++) {
      MQMD md = {MQMD_DEFAULT};
      md.Persistence = is_persistent;
      if (gets) {
        MUST(MQGET, connection, queue, &md, &gmo, sizeof data, data, &length);
      } else {
        MUST(MQPUT, connection, queue, &md, &pmo, sizeof data, data);
      }
    }
    rates[gets] = count / (now() - began);
  }
}

int main(int count, char **arguments) {
  double rates[2];
  if (count == 4) {
    exchange(arguments[1], atoi(arguments[2]), atoi(arguments[3]), rates);
    printf("%.0f %.0f\n", rates[0], rates[1]);
    return 0;
  }
  exchange("Q", 10, false, rates);
  long before = resident_kib();
  for (int i = 0; i < atoi(arguments[1]); i++) {
    exchange("Q", 10, false, rates);
  }
  printf("%ld\n", (resident_kib() - before) / atoi(arguments[1]));
  return 0;
}
