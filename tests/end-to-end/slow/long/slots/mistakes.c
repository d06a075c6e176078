// A policy for any slot. It makes the mistake that its config names, but only with the inputs of the test's cluster, so
// it passes the self-test.

#include <string.h>

#include "pingward.h"

static const char *mistake;

void configure(pw_config *config) { mistake = pw_string(config, "mistake", "none"); }

void about(pw_about *about) {
    (void)about;
#ifdef SLOT_check
    pw_set_transport(about, PW_HTTP);
#endif
}

// The compiler cannot remove a loop or a recursion that reads this.
static volatile int forever = 1;

static int recurse(void) { return forever ? recurse() + forever : 0; }

// Returns a reason code.
static uint16_t decide(bool is_real) {
    if (!is_real) return 0;

    pw_log(3, "about to make the mistake %s", mistake);
    if (!strcmp(mistake, "trap")) pw_fail("no currency");
    if (!strcmp(mistake, "stack")) return (uint16_t)recurse();
    if (!strcmp(mistake, "code")) return 9;
    if (!strcmp(mistake, "fuel")) {
        while (forever) continue;
    }
    return 0;
}

#if defined(SLOT_reward)
pw_pay pay_one(const pw_round *round, const pw_row *row, uint8_t *memory) {
    (void)row, (void)memory;
    return (pw_pay){.points = 1, .reason = decide(round->population == 1)};
}
#elif defined(SLOT_ban)
pw_verdict judge_one(const pw_round *round, const pw_row *row, uint8_t *memory) {
    (void)row, (void)memory;
    return (pw_verdict){.standing = PW_GOOD, .reason = decide(round->population == 1)};
}
#elif defined(SLOT_signing)
uint16_t review_one(const pw_batch *batch, const pw_record *record) {
    (void)batch;
    return decide(record->length == strlen("an order"));
}
#else
pw_request prepare_one(const uint8_t *seed, uint64_t now_ms) {
    (void)seed, (void)now_ms;
    return (pw_request){.method = "GET", .path = "/", .reply_bytes = PW_REPLY_BYTES};
}

pw_result judge_reply(const pw_reply *reply) {
    return (pw_result){.outcome = PW_CHECK_PASSED, .reason = decide(pw_contains(reply, "an order"))};
}
#endif
