// A template for reward policies. It pays `points` for each round in which a member answers, and twice as many after
// 100 rounds in the queue.
//
// Change `pay_one`, and the expected results in cases.toml. `pingward policy build .` builds the component.

#include "pingward.h"

// Number of rounds after which a member gets twice the points.
enum { LOYAL = 100 };

// Value from the config.
static int64_t points;

// Reason codes.
static uint16_t answered, loyal;

void configure(pw_config *config) { points = (int64_t)pw_integer(config, "points", 10, 0, 1000); }

void about(pw_about *about) {
    answered = pw_reason(about, "answered");
    loyal = pw_reason(about, "answered, and has been here for %d rounds", LOYAL);
}

// The payment for a member in a round. The host does not pay members that end the round suspended or banned.
pw_pay pay_one(const pw_round *round, const pw_row *row, uint8_t *memory) {
    (void)round, (void)memory;
    // The member did not answer, or no observer had a fair chance to see it.
    if (row->presence != PW_UP) return (pw_pay){0};
    if (row->age >= LOYAL) return (pw_pay){.points = 2 * points, .reason = loyal};
    return (pw_pay){.points = points, .reason = answered};
}
