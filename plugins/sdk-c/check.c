// The world `check-policy`: converts between the contract's types and the check.
#include <stdlib.h>
#include <string.h>

#include "internal.h"

typedef policy_tuple2_string_string_t header_t;

void pw_set_transport(pw_about *about, pw_transport transport) { about->transport = transport; }

const char *pw_reply_header(const pw_reply *reply, const char *name) {
    for (uint32_t i = 0; i < reply->header_count; i++) {
        if (!strcmp(reply->headers[i].name, name)) return reply->headers[i].value;
    }
    return NULL;
}

bool pw_contains(const pw_reply *reply, const char *text) {
    size_t length = strlen(text);
    for (size_t at = 0; at + length <= reply->length; at++) {
        if (!memcmp(reply->body + at, text, length)) return true;
    }
    return false;
}

// Copies bytes, and appends a zero byte.
static uint8_t *copy(const void *bytes, size_t length) {
    return memcpy(calloc(length + 1, 1), bytes, length);
}

// Texts of a request are copied, so that `prepare_one` can use the same buffer for the next seed.
static policy_string_t copy_text(const char *text) {
    size_t length = text ? strlen(text) : 0;
    return (policy_string_t){copy(text, length), length};
}

// Calls `configure` and `about`. Returns false and sets the error if the check rejects its config.
static bool begin(const policy_string_t *config, pw_about *properties, policy_string_t *error) {
    const char *wrong = pw_configured(config);
    if (wrong) {
        *error = pw_borrowed(wrong);
        return false;
    }

    *properties = (pw_about){.transport = PW_HTTP};
    about(properties);
    return true;
}

bool exports_pingward_check_check_describe(policy_string_t *config,
                                           exports_pingward_check_check_description_t *description,
                                           policy_string_t *error) {
    pw_about properties;
    if (!begin(config, &properties, error)) return false;

    *description = (exports_pingward_check_check_description_t){
        .name = pw_borrowed(PINGWARD_NAME),
        .version = pw_borrowed(PINGWARD_VERSION),
        .transport = (uint8_t)properties.transport,
        .reasons = properties.reasons,
    };
    return true;
}

bool exports_pingward_check_check_prepare(policy_string_t *config, uint64_t now_ms, policy_list_list_u8_t *seeds,
                                          exports_pingward_check_check_list_request_t *requests,
                                          policy_string_t *error) {
    pw_about properties;
    if (!begin(config, &properties, error)) return false;

    exports_pingward_check_check_request_t *out = calloc(seeds->len, sizeof *out);
    for (size_t i = 0; i < seeds->len; i++) {
        if (seeds->ptr[i].len != 32) pw_fail("a seed has %u bytes, not 32", (unsigned)seeds->ptr[i].len);
        pw_request request = prepare_one(seeds->ptr[i].ptr, now_ms);

        header_t *headers = calloc(request.header_count, sizeof *headers);
        for (uint32_t k = 0; k < request.header_count; k++) {
            headers[k] = (header_t){copy_text(request.headers[k].name), copy_text(request.headers[k].value)};
        }

        policy_string_t end = copy_text(request.reply_end);
        out[i] = (exports_pingward_check_check_request_t){
            .method = copy_text(request.method),
            .path = copy_text(request.path),
            .headers = {headers, request.header_count},
            .body = {copy(request.body, request.length), request.length},
            .reply_bytes = request.reply_bytes,
            .reply_end = {end.ptr, end.len},
        };
    }

    *requests = (exports_pingward_check_check_list_request_t){out, seeds->len};
    return true;
}

bool exports_pingward_check_check_judge(policy_string_t *config, exports_pingward_check_check_list_reply_t *replies,
                                        exports_pingward_check_check_list_verdict_t *verdicts,
                                        policy_string_t *error) {
    pw_about properties;
    if (!begin(config, &properties, error)) return false;

    exports_pingward_check_check_verdict_t *out = calloc(replies->len, sizeof *out);
    for (size_t i = 0; i < replies->len; i++) {
        const exports_pingward_check_check_reply_t *from = &replies->ptr[i];
        if (from->seed.len != 32) pw_fail("a seed has %u bytes, not 32", (unsigned)from->seed.len);

        pw_header *headers = calloc(from->headers.len, sizeof *headers);
        for (size_t k = 0; k < from->headers.len; k++) {
            const header_t *header = &from->headers.ptr[k];
            headers[k].name = (const char *)copy(header->f0.ptr, header->f0.len);
            headers[k].value = (const char *)copy(header->f1.ptr, header->f1.len);
        }

        pw_reply reply = {
            .seed = from->seed.ptr,
            .status = from->status,
            .headers = headers,
            .header_count = (uint32_t)from->headers.len,
            .body = copy(from->body.ptr, from->body.len),
            .length = (uint32_t)from->body.len,
            .truncated = from->truncated,
            .sent_us = from->sent_us,
            .received_us = from->received_us,
        };

        pw_result result = judge_reply(&reply);
        out[i] = (exports_pingward_check_check_verdict_t){(uint8_t)result.outcome, result.reason, result.value};
    }
    *verdicts = (exports_pingward_check_check_list_verdict_t){out, replies->len};
    return true;
}
