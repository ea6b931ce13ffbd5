/* Every verb with good and with bad arguments, on the empty queue Q. Run it under a memory checker. */
#include "common.h"
#include <cmqcfc.h>
#include <cmqstrc.h>
#include <cmqxc.h>
#include <semaphore.h>
#include <signal.h>
#include <unistd.h>

static MQHCONN connection;
static MQHOBJ queue;
static char buffer[1000];
static MQLONG length;

/* A copy that is exactly as long as an old version, so that the checker sees each access behind it. */
static void *shortened(const void *structure, size_t size) { return memcpy(malloc(size), structure, size); }

static void connecting() {
  MQCNO cno = {MQCNO_DEFAULT};
  MQCD cd = {MQCD_CLIENT_CONN_DEFAULT};
  MQBO bo = {MQBO_DEFAULT};
  MQHCONN again;
  EXPECT(MQRC_HCONN_ERROR, MQCONN, "QM1", nullptr);
  EXPECT(MQRC_Q_MGR_NAME_ERROR, MQCONN, nullptr, &connection);
  EXPECT(MQRC_CNO_ERROR, MQCONNX, "QM1", nullptr, &connection);
  cno.Version = 99;
  EXPECT(MQRC_CNO_ERROR, MQCONNX, "QM1", &cno, &connection);
  cno.Version = MQCNO_VERSION_2;
  cno.ClientConnPtr = &cd;
  strcpy(cd.SecurityExit, "exit(entry)");
  EXPECT(MQRC_CLIENT_EXIT_LOAD_ERROR, MQCONNX, "QM1", &cno, &connection);
  cno.ClientConnPtr = nullptr;
  cno.Version = MQCNO_VERSION_1;
  void *old = shortened(&cno, MQCNO_LENGTH_1);
  MUST(MQCONNX, "QM1", old, &connection);
  free(old);
  EXPECT(MQRC_ALREADY_CONNECTED, MQCONN, "QM1", &again);
  CHECK(again == connection);
  EXPECT(MQRC_ENVIRONMENT_ERROR, MQBEGIN, connection, &bo);
  EXPECT(MQRC_HCONN_ERROR, MQCMIT, connection + 1000);
  MQCMIT(connection, nullptr, nullptr);
  CHECK(strcmp(MQRC_STR(2033), "MQRC_NO_MSG_AVAILABLE") == 0);
}

static void opening() {
  MQOD od = {MQOD_DEFAULT};
  strcpy(od.ObjectName, "Q");
  EXPECT(MQRC_OD_ERROR, MQOPEN, connection, nullptr, MQOO_OUTPUT, &queue);
  EXPECT(MQRC_HOBJ_ERROR, MQOPEN, connection, &od, MQOO_OUTPUT, nullptr);
  EXPECT(MQRC_OPTIONS_ERROR, MQOPEN, connection, &od, MQOO_INPUT_SHARED | MQOO_INPUT_EXCLUSIVE, &queue);
  EXPECT(MQRC_OPTIONS_ERROR, MQOPEN, connection, &od, MQOO_OUTPUT | 1 << 30, &queue);
  od.Version = MQOD_VERSION_4;
  od.SelectionString.VSLength = 5;
  EXPECT(MQRC_SELECTION_STRING_ERROR, MQOPEN, connection, &od, MQOO_INPUT_SHARED, &queue);
  od.Version = MQOD_VERSION_1;
  void *old = shortened(&od, MQOD_LENGTH_1);
  MUST(MQOPEN, connection, old, MQOO_INPUT_SHARED | MQOO_OUTPUT | MQOO_BROWSE | MQOO_INQUIRE | MQOO_SET, &queue);
  free(old);
  MQHOBJ closed = open_queue(connection, "Q", MQOO_OUTPUT), stale = closed;
  MUST(MQCLOSE, connection, &closed, MQCO_NONE);
  CHECK(closed == MQHO_UNUSABLE_HOBJ);
  EXPECT(MQRC_HOBJ_ERROR, MQCLOSE, connection, &stale, MQCO_NONE);
  EXPECT(MQRC_HOBJ_ERROR, MQCLOSE, connection, nullptr, MQCO_NONE);
}

static void putting_and_getting() {
  MQMD md = {MQMD_DEFAULT};
  MQPMO pmo = {MQPMO_DEFAULT};
  MQGMO gmo = {MQGMO_DEFAULT};
  EXPECT(MQRC_MD_ERROR, MQPUT, connection, queue, nullptr, &pmo, 1, "x");
  EXPECT(MQRC_MD_ERROR, MQPUT, connection, queue, &pmo, &pmo, 1, "x");
  EXPECT(MQRC_PMO_ERROR, MQPUT, connection, queue, &md, nullptr, 1, "x");
  EXPECT(MQRC_BUFFER_ERROR, MQPUT, connection, queue, &md, &pmo, 1, nullptr);
  EXPECT(MQRC_BUFFER_LENGTH_ERROR, MQPUT, connection, queue, &md, &pmo, -1, "x");
  EXPECT(MQRC_HOBJ_ERROR, MQPUT, connection, 12345, &md, &pmo, 1, "x");
  EXPECT(MQRC_OD_ERROR, MQPUT1, connection, nullptr, &md, &pmo, 1, "x");
  md.Version = 3;
  EXPECT(MQRC_MD_ERROR, MQPUT, connection, queue, &md, &pmo, 1, "x");
  md.Version = MQMD_VERSION_2;
  md.MsgFlags = MQMF_SEGMENT;
  EXPECT(MQRC_SEGMENTS_NOT_SUPPORTED, MQPUT, connection, queue, &md, &pmo, 1, "x");
  md.Version = MQMD_VERSION_1;
  memcpy(md.Format, MQFMT_RF_HEADER_2, MQ_FORMAT_LENGTH);
  EXPECT(MQRC_RFH_ERROR, MQPUT, connection, queue, &md, &pmo, 6, "RFH \2\0");
  memcpy(md.Format, MQFMT_STRING, MQ_FORMAT_LENGTH);
  void *old_md = shortened(&md, MQMD_LENGTH_1), *old_pmo = shortened(&pmo, MQPMO_LENGTH_1);
  void *old_gmo = shortened(&gmo, MQGMO_LENGTH_1), *small = malloc(2);
  MUST(MQPUT, connection, queue, old_md, old_pmo, 5, "hello");
  EXPECT(MQRC_GMO_ERROR, MQGET, connection, queue, old_md, nullptr, 2, small, &length);
  EXPECT(MQRC_BUFFER_ERROR, MQGET, connection, queue, old_md, &gmo, 2, nullptr, &length);
  EXPECT(MQRC_BUFFER_LENGTH_ERROR, MQGET, connection, queue, old_md, &gmo, -2, small, &length);
  EXPECT(MQRC_DATA_LENGTH_ERROR, MQGET, connection, queue, old_md, &gmo, 2, small, nullptr);
  gmo.Options = MQGMO_BROWSE_FIRST | MQGMO_LOCK;
  EXPECT(MQRC_OPTIONS_ERROR, MQGET, connection, queue, old_md, &gmo, 2, small, &length);
  gmo.Options = MQGMO_WAIT;
  gmo.WaitInterval = -5;
  EXPECT(MQRC_WAIT_INTERVAL_ERROR, MQGET, connection, queue, old_md, &gmo, 2, small, &length);
  EXPECT(MQRC_TRUNCATED_MSG_FAILED, MQGET, connection, queue, old_md, old_gmo, 2, small, &length);
  CHECK(length == 5);
  MUST(MQGET, connection, queue, old_md, old_gmo, sizeof buffer, buffer, &length);
  CHECK(memcmp(buffer, "hello", 5) == 0);
  EXPECT(MQRC_NO_MSG_AVAILABLE, MQGET, connection, queue, old_md, old_gmo, 0, nullptr, &length);
  free(old_md), free(old_pmo), free(old_gmo), free(small);
}

static void attributes() {
  MQLONG selectors[] = {MQIA_CURRENT_Q_DEPTH, MQCA_Q_NAME, 1999}, depth = -1;
  MQSTS status = {MQSTS_DEFAULT};
  char *name = malloc(3);
  EXPECT(MQRC_SELECTOR_COUNT_ERROR, MQINQ, connection, queue, -1, selectors, 1, &depth, 0, nullptr);
  EXPECT(MQRC_SELECTOR_ERROR, MQINQ, connection, queue, 1, nullptr, 1, &depth, 0, nullptr);
  EXPECT(MQRC_SELECTOR_ERROR, MQINQ, connection, queue, 1, selectors + 2, 1, &depth, 0, nullptr);
  EXPECT(MQRC_INT_ATTRS_ARRAY_ERROR, MQINQ, connection, queue, 1, selectors, 1, nullptr, 0, nullptr);
  EXPECT(MQRC_CHAR_ATTRS_TOO_SHORT, MQINQ, connection, queue, 2, selectors, 1, &depth, 3, name);
  CHECK(depth == 0 && memcmp(name, "Q  ", 3) == 0);
  EXPECT(MQRC_SELECTOR_ERROR, MQSET, connection, queue, 1, selectors, 1, &depth, 0, nullptr);
  EXPECT(MQRC_STS_ERROR, MQSTAT, connection, MQSTAT_TYPE_ASYNC_ERROR, nullptr);
  EXPECT(MQRC_STAT_TYPE_ERROR, MQSTAT, connection, 77, &status);
  free(name);
}

static void properties() {
  MQCMHO cmho = {MQCMHO_DEFAULT};
  MQDMHO dmho = {MQDMHO_DEFAULT};
  MQSMPO smpo = {MQSMPO_DEFAULT};
  MQIMPO impo = {MQIMPO_DEFAULT};
  MQDMPO dmpo = {MQDMPO_DEFAULT};
  MQMHBO mhbo = {MQMHBO_DEFAULT};
  MQBMHO bmho = {MQBMHO_DEFAULT};
  MQMD md = {MQMD_DEFAULT};
  MQPD pd = {MQPD_DEFAULT};
  MQCHARV name = {"size", 0, 0, MQVS_NULL_TERMINATED, MQCCSI_APPL}, all = {MQPROP_INQUIRE_ALL};
  MQHMSG handle, stale;
  MQLONG value = 7, type = MQTYPE_AS_SET;
  EXPECT(MQRC_CMHO_ERROR, MQCRTMH, connection, nullptr, &handle);
  MUST(MQCRTMH, connection, &cmho, &handle);
  EXPECT(MQRC_PROPERTY_NAME_ERROR, MQSETMP, connection, handle, &smpo, nullptr, &pd, MQTYPE_INT32, 4, &value);
  EXPECT(MQRC_BUFFER_LENGTH_ERROR, MQSETMP, connection, handle, &smpo, &name, &pd, MQTYPE_INT64, 4, &value);
  EXPECT(MQRC_PROPERTY_TYPE_ERROR, MQSETMP, connection, handle, &smpo, &name, &pd, 3, 4, &value);
  MUST(MQSETMP, connection, handle, &smpo, &name, &pd, MQTYPE_INT32, 4, &value);
  EXPECT(MQRC_PROPERTY_VALUE_TOO_BIG, MQINQMP, connection, handle, &impo, &name, &pd, &type, 1, buffer, &length);
  MUST(MQMHBUF, connection, handle, &mhbo, &all, &md, sizeof buffer, buffer, &length);
  MUST(MQDLTMP, connection, handle, &dmpo, &name);
  EXPECT(MQRC_PROPERTY_NOT_AVAILABLE, MQINQMP, connection, handle, &impo, &name, &pd, &type, 4, &value, &length);
  MUST(MQBUFMH, connection, handle, &bmho, &md, sizeof buffer, buffer, &length);
  value = 0;
  char returned[] = "????";
  impo.ReturnedName = (MQCHARV){returned, 0, MQVS_USE_VSLENGTH, 4, MQCCSI_APPL};
  MUST(MQINQMP, connection, handle, &impo, &all, &pd, &type, 4, &value, &length);
  CHECK(strcmp(returned, "size") == 0);
  impo.Options = MQIMPO_INQ_NEXT;
  MUST(MQINQMP, connection, handle, &impo, &name, &pd, &type, 4, &value, &length);
  CHECK(value == 7 && type == MQTYPE_INT32);
  stale = handle;
  MUST(MQDLTMH, connection, &handle, &dmho);
  EXPECT(MQRC_HMSG_ERROR, MQDLTMP, connection, stale, &dmpo, &name);
}

static void consume(MQHCONN from, MQMD *md, MQGMO *gmo, MQBYTE *data, MQCBC *context) {
  if (context->CallType == MQCBCT_MSG_REMOVED && context->DataLength == 4 && memcmp(data, "news", 4) == 0) {
    sem_post(context->CallbackArea);
  }
}

static void topics_and_callbacks() {
  MQSD sd = {MQSD_DEFAULT};
  MQSRO sro = {MQSRO_DEFAULT};
  MQOD od = {MQOD_DEFAULT};
  MQMD md = {MQMD_DEFAULT}, any = {MQMD_DEFAULT};
  MQPMO pmo = {MQPMO_DEFAULT};
  MQGMO gmo = {MQGMO_DEFAULT};
  MQCBD cbd = {MQCBD_DEFAULT};
  MQCTLO ctlo = {MQCTLO_DEFAULT};
  MQHOBJ managed = MQHO_NONE, subscription;
  MQCHARV topic = {"t/1", 0, 0, 3, MQCCSI_APPL};
  sem_t arrived;
  sem_init(&arrived, 0, 0);
  sd.Options = MQSO_CREATE | MQSO_MANAGED;
  sd.ObjectString = od.ObjectString = topic;
  EXPECT(MQRC_SD_ERROR, MQSUB, connection, nullptr, &managed, &subscription);
  MUST(MQSUB, connection, &sd, &managed, &subscription);
  EXPECT(MQRC_FUNCTION_NOT_SUPPORTED, MQSUBRQ, connection, subscription, MQSR_ACTION_PUBLICATION, &sro);
  od.Version = MQOD_VERSION_4;
  od.ObjectType = MQOT_TOPIC;
  MUST(MQPUT1, connection, &od, &md, &pmo, 4, "news");
  gmo.Options = MQGMO_NO_PROPERTIES;
  EXPECT(MQRC_CBD_ERROR, MQCB, connection, MQOP_REGISTER, nullptr, managed, &any, &gmo);
  EXPECT(MQRC_CALLBACK_ROUTINE_ERROR, MQCB, connection, MQOP_REGISTER, &cbd, managed, &any, &gmo);
  cbd.CallbackFunction = consume;
  cbd.CallbackArea = &arrived;
  MUST(MQCB, connection, MQOP_REGISTER, &cbd, managed, &any, &gmo);
  EXPECT(MQRC_OPERATION_ERROR, MQCTL, connection, 12345, &ctlo);
  MUST(MQCTL, connection, MQOP_START, &ctlo);
  sem_wait(&arrived);
  MQHCONN again;
  EXPECT(MQRC_ALREADY_CONNECTED, MQCONN, "QM1", &again);
  MUST(MQCTL, connection, MQOP_STOP, &ctlo);
}

static volatile MQLONG in_handler;

static void disconnect(int signal) {
  MQHCONN copy = connection;
  MQLONG code, why;
  MQDISC(&copy, &code, &why);
  in_handler = why;
}

static void signals() {
  MQMD md = {MQMD_DEFAULT};
  MQGMO gmo = {MQGMO_DEFAULT};
  sigset_t awaited;
  int number;
  sigemptyset(&awaited);
  sigaddset(&awaited, SIGTERM);
  sigprocmask(SIG_BLOCK, &awaited, nullptr);
  kill(getpid(), SIGTERM);
  signal(SIGALRM, disconnect);
  gmo.Options = MQGMO_WAIT;
  gmo.WaitInterval = 2000;
  alarm(1);
  EXPECT(MQRC_NO_MSG_AVAILABLE, MQGET, connection, queue, &md, &gmo, 0, nullptr, &length);
  CHECK(in_handler == MQRC_CALL_IN_PROGRESS);
  CHECK(sigwait(&awaited, &number) == 0);
}

int main() {
  connecting();
  opening();
  putting_and_getting();
  signals();
  attributes();
  properties();
  topics_and_callbacks();
  MQHCONN stale = connection;
  MUST(MQDISC, &connection);
  EXPECT(MQRC_HCONN_ERROR, MQBACK, stale);
  EXPECT(MQRC_HCONN_ERROR, MQDISC, nullptr);
  return 0;
}
