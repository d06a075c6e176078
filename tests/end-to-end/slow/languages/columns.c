// Pays one decimal digit for each extra column. columns.toml has its cases.
#include "pingward.h"

void configure(pw_config *config) { (void)config; }

void about(pw_about *about) {
    const char *names[] = {PW_HAS_LABEL("country", "NZ"), PW_SAME_LABEL("country"), PW_OWNER, PW_AWAY_MS,
                           PW_RESPONSE_US, PW_LISTED, PW_NUMBER("bytes"), PW_READING("temp")};
    for (int k = 0; k < 8; k++) pw_extra(about, names[k]);
}

pw_pay pay_one(const pw_round *round, const pw_row *row, uint8_t *memory) {
    (void)memory;
    int64_t points = 0;
    for (uint32_t k = 0; k < 6; k++) points = 10 * points + round->extra[k].values[row->index];
    int64_t bytes = round->extra[6].values[row->index];
    points = 10 * points + (bytes == PW_NO_NUMBER ? 9 : bytes / 1000000000);
    int64_t temp = round->extra[7].values[row->index];
    return (pw_pay){.points = 10 * points + (temp == PW_NO_NUMBER ? 9 : temp / -500000)};
}
