// The rules of sign-quota, which read every fact about an author.
#include "pingward.h"

static uint64_t records, bytes;
static bool members_only;
static uint16_t refused;

void configure(pw_config *config) {
    records = pw_integer(config, "records_per_day", UINT64_MAX, 1, UINT64_MAX);
    bytes = pw_integer(config, "bytes_per_day", UINT64_MAX, 1, UINT64_MAX);
    members_only = pw_boolean(config, "members_only", false);
}

void about(pw_about *about) { refused = pw_reason(about, "refused"); }

uint16_t review_one(const pw_batch *batch, const pw_record *record) {
    (void)batch;
    pw_author_facts author = pw_author(record);
    bool is_stranger = !author.is_member && !author.is_owner;
    if (is_stranger != (author.standing == PW_NO_STANDING)) pw_fail("only strangers have no standing");
    if (members_only && (is_stranger || author.standing == PW_BANNED)) return refused;
    return author.records_today < records && author.bytes_today + record->length <= bytes ? 0 : refused;
}
