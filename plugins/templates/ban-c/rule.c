// A template for ban policies. It suspends members that miss `limit` rounds in a row until they answer. It never bans.
//
// Change `judge_one`, and the expected results in cases.toml. `pingward policy build .` builds the component.

#include "pingward.h"

// Value from the config.
static uint16_t limit;

// Reason codes.
static uint16_t missed;

void configure(pw_config *config) { limit = (uint16_t)pw_integer(config, "limit", 3, 1, 1000); }

void about(pw_about *about) { missed = pw_reason(about, "missed %u rounds in a row", (unsigned)limit); }

// The decision on a member after a round.
pw_verdict judge_one(const pw_round *round, const pw_row *row, uint8_t *memory) {
    (void)round, (void)memory;
    switch (row->presence) {
    case PW_UP: return (pw_verdict){.standing = PW_GOOD};
    case PW_DOWN: break;
    // No observer had a fair chance to see the member, so nothing changes.
    case PW_UNKNOWN: return pw_stay(row);
    }
    if (pw_in_maintenance(row)) return pw_stay(row);

    pw_verdict verdict = pw_stay(row);
    if (row->strikes < UINT16_MAX) verdict.strikes = row->strikes + 1;
    if (verdict.strikes < limit) return verdict;
    return (pw_verdict){.standing = PW_SUSPENDED, .strikes = verdict.strikes, .until = 1, .reason = missed};
}
