// A check that uses every field of requests and replies. echo.toml has its cases.
#include <string.h>

#include "pingward.h"

static uint16_t took, cut, wrong;

void configure(pw_config *config) { (void)config; }

void about(pw_about *about) {
    pw_set_transport(about, PW_HTTPS);
    took = pw_reason(about, "took {micros}");
    cut = pw_reason(about, "cut after {number} bytes");
    wrong = pw_reason(about, "wrong at {number}");
}

pw_request prepare_one(const uint8_t *seed, uint64_t now_ms) {
    static const pw_header headers[] = {{"Accept", "text/plain"}};
    return (pw_request){.method = "POST", .path = pw_text("/%llu", (unsigned long long)now_ms), .headers = headers,
                        .header_count = 1, .body = seed, .length = 4, .reply_bytes = 8, .reply_end = "ö"};
}

pw_result judge_reply(const pw_reply *reply) {
    const char *echo = pw_reply_header(reply, "echo");
    if (reply->truncated) return (pw_result){PW_CHECK_UNKNOWN, cut, reply->length};
    if (!echo || strcmp(echo, (const char *)reply->body)) {
        return (pw_result){PW_CHECK_FAILED, wrong, -(int64_t)reply->sent_us - reply->seed[31]};
    }
    return (pw_result){PW_CHECK_PASSED, took, (int64_t)(reply->received_us - reply->sent_us)};
}
