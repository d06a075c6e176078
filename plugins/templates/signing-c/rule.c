// A template for signing policies. It signs records with a text of at most `limit` bytes, and refuses all others.
//
// Change `review_one`, and the expected results in cases.toml. `pingward policy build .` builds the component.

#include "pingward.h"

// Value from the config.
static uint32_t limit;

// Reason codes.
static uint16_t too_long, no_text;

void configure(pw_config *config) { limit = (uint32_t)pw_integer(config, "limit", 1000, 1, 65536); }

void about(pw_about *about) {
    too_long = pw_reason(about, "the body has more than %u bytes", (unsigned)limit);
    no_text = pw_reason(about, "the body is no text");
}

// Returns 0 to sign a record, or the reason for refusing it, which its author gets.
uint16_t review_one(const pw_batch *batch, const pw_record *record) {
    (void)batch;
    if (record->length > limit) return too_long;
    if (!pw_is_text(record)) return no_text;
    return 0;
}
