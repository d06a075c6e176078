// A template for checks. It requests the page `path`, and passes if the status is 200 and the body contains `text`.
//
// Change `prepare_one`, `judge_reply`, and the expected results in cases.toml. `pingward policy build .` builds the
// component.

#include "pingward.h"

// Values from the config.
static const char *path, *text;

// Reason codes.
static uint16_t status, no_text;

void configure(pw_config *config) {
    path = pw_string(config, "path", "/");
    if (path[0] != '/') pw_refuse(config, "`path` must begin with /");
    text = pw_string(config, "text", "ok");
}

void about(pw_about *about) {
    pw_set_transport(about, PW_HTTP);
    // The node's owner sees these texts, with the result's value in place of `{number}`.
    status = pw_reason(about, "answered {number}");
    no_text = pw_reason(about, "the page lacks the expected text");
}

// Builds the request for one member. Use the seed's first 24 bytes for what it must not know beforehand.
// The config is public: for a credential, send `{secret}`, which a super replaces from its `checks.secret_file`.
pw_request prepare_one(const uint8_t *seed, uint64_t now_ms) {
    (void)seed, (void)now_ms;
    return (pw_request){.method = "GET", .path = path, .reply_bytes = PW_REPLY_BYTES};
}

// Judges one reply. The member chooses every byte of it, so check its length before you read.
pw_result judge_reply(const pw_reply *reply) {
    if (reply->status != 200) return (pw_result){.outcome = PW_CHECK_FAILED, .reason = status, .value = reply->status};
    if (!pw_contains(reply, text)) return (pw_result){.outcome = PW_CHECK_FAILED, .reason = no_text};
    return (pw_result){.outcome = PW_CHECK_PASSED, .reason = status, .value = reply->status};
}
