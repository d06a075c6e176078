// Policies for pingward in C: the types of inputs and results, and the functions of the SDK.
//
// A policy defines `configure`, `about`, and one of `judge_one` (a ban policy), `pay_one` (a reward policy) or
// `review_one` (a signing policy). They are called in this order, in a fresh instance for every round or batch. So
// global variables can store values from `configure`, but only the members' memory survives a round. The same inputs
// must give the same result.
//
// A check defines `configure`, `about`, `prepare_one` and `judge_reply`. The last two run in different instances.
//
// There is no libc, only <stdint.h>, <stdbool.h>, <stddef.h>, <limits.h>, <string.h> (mem*, strlen, strcmp, strncmp)
// and <stdlib.h> (malloc, calloc, realloc, free, abort). Freed memory is not reused before the end of the round.
#ifndef PINGWARD_H
#define PINGWARD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// The presence of a member in a round.
typedef enum {
    PW_DOWN = 0,    // no valid answer, although there was a fair chance; or, if checks are enforced, a failed check
    PW_UP = 1,      // the member answered; if checks are enforced, it also passed its check
    PW_UNKNOWN = 2, // no observer had a fair chance to see the member: do not change any counter
} pw_presence;

// The standing of a member.
typedef enum {
    PW_GOOD = 0,
    PW_WARNED = 1,    // close to a limit, without any effect
    PW_SUSPENDED = 2, // still pinged, but not paid
    PW_BANNED = 3,    // disconnected and rejected until the end of the ban
    PW_PROBATION = 4, // returned from a ban; only the host sets it, returning it has the same effect as PW_GOOD
} pw_standing;

// Bits of `pw_row.facts`.
enum {
    PW_FACT_ABSENT = 1,
    PW_FACT_MISSED = 2,
    PW_FACT_LATE = 4,
    PW_FACT_STALE_NONCE = 8,
    PW_FACT_OUT_OF_TURN = 16,
    PW_FACT_MALFORMED = 32,
    PW_FACT_FLOOD = 64,
    PW_FACT_FAILED_CHECK = 256,
};

// Bits of `pw_row.flags`.
enum {
    PW_FLAG_MAINTENANCE = 1,     // the owner or an operator declared maintenance that covers this round
    PW_FLAG_NEWER_VERSION = 2,   // the member uses a newer protocol version than the host
    PW_FLAG_ASKED_TO_RETURN = 4, // the member asked to return since the previous settlement
};

// A column that `about` requested with `pw_extra`. `values` has one entry per member.
typedef struct {
    const char *name; // ends with a zero byte
    const int64_t *values;
} pw_column;

// Names of extra columns about the members. Read the k-th requested one as `round->extra[k].values[row->index]`.
#define PW_LISTED "member.listed"           // 1 for a member from a list, which has no follower
#define PW_RESPONSE_US "member.response-us" // the round trip, or the duration of a listed member's check; 0 = none
#define PW_OWNER "member.owner"             // the same number for members with the same owner key; 0 = none
#define PW_AWAY_MS "member.away-ms"         // the time for which it was switched off since it first joined
// The length of the last ban by a policy that the member has served, and when it returned from that ban; 0 = none.
#define PW_LAST_BAN_MS "member.last-ban-ms"
#define PW_LAST_BAN_END_MS "member.last-ban-end-ms"
// 1 if the label has one of the values, such as "NZ,AU". With several lists between semicolons, bit N answers list N.
#define PW_HAS_LABEL(key, values) pw_text("label.%s=%s", key, values)
// The same number for members with the same value of the label; 0 = none.
#define PW_SAME_LABEL(key) pw_text("label.%s", key)
// The label as a whole number; PW_NO_NUMBER if it is missing or unreadable.
#define PW_NUMBER(key) pw_text("number.%s", key)
// A reading that followers report, in millionths; PW_NO_NUMBER if it is missing or beyond 9,000,000,000 either way.
#define PW_READING(name) pw_text("reading.%s", name)
#define PW_NO_NUMBER INT64_MIN

// The current round.
typedef struct {
    uint64_t number;      // rises by one with each settled round
    uint64_t now_ms;      // time of the decision in ms since 1970
    uint64_t elapsed_ms;  // time since the previous settlement
    uint64_t interval_ms; // configured length of a round
    uint32_t population;  // number of members
    bool suspect;         // the observations of this round may be wrong
    const uint8_t *seed;  // 32 random bytes, the same for all members
    // The columns, with one entry per member. `wit/policy.wit` describes them.
    const uint8_t *presence, *standing;
    const uint16_t *facts, *observers, *strikes;
    const uint32_t *rtt_us, *age, *class_, *group, *flags;
    const uint64_t *earned, *data;
    const pw_column *extra; // in the order in which `about` requested them
    uint32_t extra_count;
} pw_round;

// The data of one member in one round.
typedef struct {
    uint32_t index; // index in the columns; has no meaning for the member
    pw_presence presence;
    pw_standing standing; // after the previous settlement
    uint16_t facts;       // bits, see above
    uint16_t strikes;     // as the ban policy last returned them
    uint8_t asked, seen;  // supers that pinged it, and that got an answer: bit N is seat N
    uint32_t rtt_us;      // lowest round-trip time in microseconds; 0 = none
    uint32_t age;         // rounds in the queue since the member joined
    uint32_t class_;      // a number that the operator assigned to the member
    uint32_t group;       // network group
    uint32_t flags;       // bits, see above
    uint64_t earned;      // points earned and not claimed yet
    uint64_t data;        // a number that the member chooses freely: never trust it
} pw_row;

// Whether the owner or an operator declared maintenance that covers this round.
static inline bool pw_in_maintenance(const pw_row *row) { return (row->flags & PW_FLAG_MAINTENANCE) != 0; }

// Whether the member is paid: good, warned or on probation.
static inline bool pw_is_paid(pw_standing standing) { return standing != PW_SUSPENDED && standing != PW_BANNED; }

// The decision on one member.
typedef struct {
    pw_standing standing; // new value
    uint16_t strikes;     // new value
    uint32_t until;       // rounds until the earliest return, for a ban its length; 0 = none
    uint16_t reason;      // 0, or a code from `pw_reason`
} pw_verdict;

// Keeps standing and strikes.
static inline pw_verdict pw_stay(const pw_row *row) {
    return (pw_verdict){.standing = row->standing, .strikes = row->strikes};
}

// The payment for one member.
typedef struct {
    int64_t points;  // negative points are subtracted from the earned ones
    uint16_t reason; // 0, or a code from `pw_reason`
} pw_pay;

// Penalty and fees until the next settlement.
typedef struct {
    uint32_t overclaim_bp;   // penalty for claiming too much: share of the excess in basis points, 0 to 10,000
    uint32_t overclaim_min;  // minimum of that penalty in points, 0 to 1,000
    uint32_t record_fee;     // fee for a record in points, 0 to 1,000
    uint32_t record_fee_kib; // additional fee for each KiB of its body, 0 to 1,000
} pw_tariff;

#define PW_USUAL_TARIFF ((pw_tariff){.overclaim_bp = 1000, .overclaim_min = 1, .record_fee = 0, .record_fee_kib = 0})

// Properties of a batch of records, the same on every validator.
typedef struct {
    uint64_t number;     // number of the batch; rises by one with each batch
    uint64_t round;      // last settled round when the batch was ordered; 0 = none
    uint64_t ordered_ms; // time when the batch was ordered, in ms since 1970
    uint32_t set_size;   // number of validators in the set
    uint32_t records;    // number of records in this call
} pw_batch;

// A record, as its author submitted it. Its signature is verified, and its fee is paid.
typedef struct {
    uint32_t index;        // index in this call
    uint64_t sequence;     // number in the order of all records
    const uint8_t *author; // the author's key, 32 bytes
    const uint8_t *digest; // identifies the record, 32 bytes
    uint64_t expires_ms;   // the author's deadline for ordering the record; already met
    const uint8_t *body;   // arbitrary bytes, without a terminating zero byte
    uint32_t length;       // length of the body, 0 to 65,536
} pw_record;

// Whether the body is valid UTF-8.
bool pw_is_text(const pw_record *record);

// The author of a record at the time when the record was ordered.
typedef struct {
    bool is_member;         // the key is that of a member, even an offline or banned one
    bool is_owner;          // the key is the owner key of a member
    int standing;           // a pw_standing: a member's own, or the best among an owner's members; else PW_NO_STANDING
    uint64_t records_today; // its records since midnight UTC and before this one, signed or refused
    uint64_t bytes_today;   // bytes of the bodies of those records
} pw_author_facts;

#define PW_NO_STANDING (-1)

// The facts about a record's author. Needs `authors = true` in pingward.toml.
pw_author_facts pw_author(const pw_record *record);

// How the host carries a check.
typedef enum { PW_HTTP = 0, PW_HTTPS = 1, PW_TCP = 2, PW_TLS = 3, PW_UDP = 4 } pw_transport;

// The outcome of a check, also in the extra columns `check.result` and `observer.N.check-result`.
typedef enum {
    PW_CHECK_FAILED = 0,
    PW_CHECK_PASSED = 1,
    PW_CHECK_UNKNOWN = 2, // counts neither for nor against the member
} pw_outcome;

// The most that the host reads of a reply, bytes.
#define PW_REPLY_BYTES 65536u

// An HTTP header. Both texts end with a zero byte.
typedef struct {
    const char *name, *value;
} pw_header;

// One exchange with a service, with at most 4,096 bytes in all. Leave unused fields zero. The SDK copies the request
// after `prepare_one` returns, so point to static or allocated memory, not to local variables.
typedef struct {
    const char *method;       // HTTP and HTTPS: "GET", "HEAD" or "POST"
    const char *path;         // HTTP and HTTPS: path and query, beginning with /
    const pw_header *headers; // HTTP and HTTPS
    uint32_t header_count;
    const uint8_t *body;   // the body, the bytes to send on a connection, or the datagram
    uint32_t length;       // length of the body
    uint32_t reply_bytes;  // the host stops reading after this many bytes, 0 to PW_REPLY_BYTES
    const char *reply_end; // TCP and TLS: the host also stops reading after this text, such as "\n"
} pw_request;

// The answer of a service. The member chooses every byte of it.
typedef struct {
    const uint8_t *seed;      // the seed of the request, 32 bytes
    uint16_t status;          // HTTP and HTTPS; otherwise 0
    const pw_header *headers; // HTTP and HTTPS, with names in lower case
    uint32_t header_count;
    const uint8_t *body;           // arbitrary bytes, followed by a zero byte
    uint32_t length;               // length of the body without that byte
    bool truncated;                // the host stopped reading at `reply_bytes`
    uint64_t sent_us, received_us; // in microseconds since 1970, on the super's clock
} pw_reply;

// The verdict on one reply.
typedef struct {
    pw_outcome outcome;
    uint16_t reason; // 0, or a code from `pw_reason`
    int64_t value;   // replaces {number}, {seconds} or {micros} in the reason, and policies can read it; 0 = none
} pw_result;

// The value of the first header with this name in lower case, or NULL.
const char *pw_reply_header(const pw_reply *reply, const char *name);
// Whether the body contains the text.
bool pw_contains(const pw_reply *reply, const char *text);

// ---- Functions of the SDK ----------------------------------------------------------------------------------------

// Formats support %s, %d, %u, %lld, %llu and %%. Texts stay valid until the end of the round.
#define PW_FORMAT(at) __attribute__((format(printf, at, at + 1)))

// The config, a JSON object. Keys that `configure` does not read are rejected.
typedef struct pw_config pw_config;

// Reads an integer within a range, or returns the default if the key is missing.
uint64_t pw_integer(pw_config *config, const char *key, uint64_t usual, uint64_t low, uint64_t high);
bool pw_boolean(pw_config *config, const char *key, bool usual);
const char *pw_string(pw_config *config, const char *key, const char *usual);
// Rejects the config. Name the wrong key and its valid values. Only the first call has an effect.
void pw_refuse(pw_config *config, const char *format, ...) PW_FORMAT(2);

// Properties of the policy. Name and version come from pingward.toml.
typedef struct pw_about pw_about;

// Adds the text of a reason and returns its code: 1, 2, 3 and so on.
uint16_t pw_reason(pw_about *about, const char *format, ...) PW_FORMAT(2);
// Requests `bytes` bytes of memory for each member. `schema` names their format: change it whenever the format changes.
void pw_memory(pw_about *about, uint32_t bytes, const char *schema);
// Requests an extra column, such as `observer.0.presence` or `check.value`.
void pw_extra(pw_about *about, const char *name);
// For checks, which have no memory and no extra columns. The default is PW_HTTP.
void pw_set_transport(pw_about *about, pw_transport transport);

char *pw_text(const char *format, ...) PW_FORMAT(1);
// Writes a log line for the operator. Levels: 0 trace, 1 debug, 2 info, 3 warn, 4 error. More than 64 KiB per round is
// a fault.
void pw_log(uint8_t level, const char *format, ...) PW_FORMAT(2);
// Ends the call with a message for the operator. This is a fault: the round has no result of this policy.
_Noreturn void pw_fail(const char *format, ...) PW_FORMAT(1);

// Numbers in a member's memory, in little-endian order.
static inline uint16_t pw_get16(const uint8_t *at) { return (uint16_t)(at[0] | at[1] << 8); }
static inline uint32_t pw_get32(const uint8_t *at) { return pw_get16(at) | (uint32_t)pw_get16(at + 2) << 16; }
static inline uint64_t pw_get64(const uint8_t *at) { return pw_get32(at) | (uint64_t)pw_get32(at + 4) << 32; }
static inline void pw_put16(uint8_t *at, uint16_t value) { at[0] = (uint8_t)value, at[1] = (uint8_t)(value >> 8); }
static inline void pw_put32(uint8_t *at, uint32_t value) {
    pw_put16(at, (uint16_t)value), pw_put16(at + 2, (uint16_t)(value >> 16));
}
static inline void pw_put64(uint8_t *at, uint64_t value) {
    pw_put32(at, (uint32_t)value), pw_put32(at + 4, (uint32_t)(value >> 32));
}

// ---- Functions of the policy -------------------------------------------------------------------------------------

// Reads the config.
void configure(pw_config *config);
// Sets the properties of the policy with that config.
void about(pw_about *about);
// Ban policies: decides on one member. `memory` has the bytes that `about` requested; zeros for a new member.
pw_verdict judge_one(const pw_round *round, const pw_row *row, uint8_t *memory);
// Reward policies: returns the payment for one member.
pw_pay pay_one(const pw_round *round, const pw_row *row, uint8_t *memory);

// Signing policies: returns 0 to sign a record, or a code from `pw_reason` to refuse it. The author gets its text.
uint16_t review_one(const pw_batch *batch, const pw_record *record);

// Checks: builds the request for one member from a seed of 32 random bytes. `now_ms` is the time in ms since 1970.
pw_request prepare_one(const uint8_t *seed, uint64_t now_ms);
// Checks: judges one reply. Judge nonsense as failed: a check that ends in a fault does not count.
pw_result judge_reply(const pw_reply *reply);

// Optional: called before the first member of a round, to look at all members at once.
void before(const pw_round *round);
// Optional, for reward policies. The default is PW_USUAL_TARIFF.
pw_tariff tariff(void);

#endif
