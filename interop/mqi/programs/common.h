/* What the C programs share. */
#define _GNU_SOURCE
#include <cmqc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static MQLONG completion, reason;

/* Calls a verb, and ends the program unless it gives this reason. */
#define EXPECT(wanted, verb, ...)                                                                 \
  do {                                                                                            \
    verb(__VA_ARGS__, &completion, &reason);                                                      \
    if (reason != (wanted) || (completion == MQCC_OK) != (reason == MQRC_NONE)) {                 \
      printf("line %d: %s gave %d/%d, not %s\n", __LINE__, #verb, completion, reason, #wanted);   \
      exit(1);                                                                                    \
    }                                                                                             \
  } while (0)
#define MUST(verb, ...) EXPECT(MQRC_NONE, verb, __VA_ARGS__)
#define CHECK(condition)                                \
  do {                                                  \
    if (!(condition)) {                                 \
      printf("line %d: not %s\n", __LINE__, #condition); \
      exit(1);                                          \
    }                                                   \
  } while (0)

static inline MQHOBJ open_queue(MQHCONN connection, const char *name, MQLONG options) {
  MQOD od = {MQOD_DEFAULT};
  MQHOBJ queue;
  memcpy(od.ObjectName, name, strlen(name));
  MUST(MQOPEN, connection, &od, options, &queue);
  return queue;
}
