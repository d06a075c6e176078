// The world `signing-policy`: converts between the contract's types and the policy.
#include <stdlib.h>

#include "internal.h"

#ifdef PINGWARD_AUTHORS
#define SIGNING(name) exports_pingward_authors_signing_##name

// The records of this call.
static const SIGNING(record_t) *reviewed;

pw_author_facts pw_author(const pw_record *record) {
    const SIGNING(author_facts_t) *facts = &reviewed[record->index].facts;
    return (pw_author_facts){
        .is_member = facts->is_member,
        .is_owner = facts->is_owner,
        .standing = facts->standing.is_some ? facts->standing.val : PW_NO_STANDING,
        .records_today = facts->records_today,
        .bytes_today = facts->bytes_today,
    };
}
#else
#define SIGNING(name) exports_pingward_policy_signing_##name

pw_author_facts pw_author(const pw_record *record) {
    (void)record;
    pw_fail("pw_author needs `authors = true` in pingward.toml");
}
#endif

bool SIGNING(describe)(policy_string_t *config, SIGNING(description_t) *description, policy_string_t *error) {
    const char *wrong = pw_described(config, description);
    if (wrong) *error = pw_borrowed(wrong);
    return !wrong;
}

bool SIGNING(review)(policy_string_t *config, SIGNING(list_record_t) *records, SIGNING(context_t) *context,
                     policy_list_u16_t *codes, policy_string_t *error) {
#ifdef PINGWARD_AUTHORS
    reviewed = records->ptr;
#endif

    pingward_policy_types_description_t description;
    // Valid codes are 0 and those that `pw_reason` returned in `about`.
    const char *wrong = pw_described(config, &description);

    uint32_t n = (uint32_t)records->len;
    pw_batch batch = {
        .number = context->batch,
        .round = context->round,
        .ordered_ms = context->ordered_ms,
        .set_size = context->set_size,
        .records = n,
    };

    uint16_t *out = malloc(n * sizeof *out);
    for (uint32_t i = 0; i < n && !wrong; i++) {
        const SIGNING(record_t) *from = &records->ptr[i];
        if (from->author.len != 32 || from->digest.len != 32) wrong = "author and digest have 32 bytes";
        pw_record record = {
            .index = i,
            .sequence = from->sequence,
            .author = from->author.ptr,
            .digest = from->digest.ptr,
            .expires_ms = from->expires_ms,
            .body = from->body.ptr,
            .length = (uint32_t)from->body.len,
        };
        if (!wrong) out[i] = review_one(&batch, &record);
    }

    if (wrong) {
        *error = pw_borrowed(wrong);
        return false;
    }

    *codes = (policy_list_u16_t){out, n};
    return true;
}

bool pw_is_text(const pw_record *record) {
    const uint8_t *at = record->body, *end = at + record->length;
    while (at < end) {
        uint8_t first = *at++;
        if (first < 0x80) continue;

        // The second byte has a smaller range. This rejects overlong encodings, surrogates,
        // and code points above the last one.
        uint8_t low = first == 0xe0 ? 0xa0 : first == 0xf0 ? 0x90 : 0x80;
        uint8_t high = first == 0xed ? 0x9f : first == 0xf4 ? 0x8f : 0xbf;
        int more = first >= 0xc2 && first <= 0xdf ? 1 : (first & 0xf0) == 0xe0 ? 2 : first >= 0xf0 && first <= 0xf4 ? 3 : 0;
        if (more == 0 || end - at < more || *at < low || *at > high) return false;
        for (at++; --more > 0; at++) {
            if ((*at & 0xc0) != 0x80) return false;
        }
    }
    return true;
}
