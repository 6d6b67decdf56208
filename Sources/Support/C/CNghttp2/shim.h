#if !__has_include(<nghttp2/nghttp2.h>)
#error "nghttp2/nghttp2.h is missing. Run Martlet's Tests/install, or install libnghttp2-dev (apt) or libnghttp2-devel (dnf)"
#endif

#include <nghttp2/nghttp2.h>

#if NGHTTP2_VERSION_NUM < 0x012b00
#error "Martlet needs nghttp2 1.43 or later"
#endif

// The calls that some versions lack. The loaded library decides, because distributions add these functions to old versions, and
// because a program may run with a newer library than it was built with.

#if NGHTTP2_VERSION_NUM < 0x013000
typedef struct {
    uint32_t urgency;
    int inc;
} nghttp2_extpri;
#endif

__attribute__((weak)) int nghttp2_session_change_extpri_stream_priority(nghttp2_session *, int32_t, const nghttp2_extpri *, int);
__attribute__((weak)) void nghttp2_option_set_max_continuations(nghttp2_option *, size_t);
__attribute__((weak)) void nghttp2_option_set_no_rfc9113_leading_and_trailing_ws_validation(nghttp2_option *, int);
__attribute__((weak)) void nghttp2_option_set_stream_reset_rate_limit(nghttp2_option *, uint64_t, uint64_t);
__attribute__((weak)) void nghttp2_option_set_glitch_rate_limit(nghttp2_option *, uint64_t, uint64_t);

/// SETTINGS_NO_RFC7540_PRIORITIES of RFC 9218.
#define MARTLET_SETTINGS_NO_RFC7540_PRIORITIES 9
/// NGHTTP2_ERR_TOO_MANY_CONTINUATIONS.
#define MARTLET_ERR_TOO_MANY_CONTINUATIONS (-905)

static inline void martlet_nghttp2_set_continuations_max(nghttp2_option *option, size_t count) {
    if (nghttp2_option_set_max_continuations) nghttp2_option_set_max_continuations(option, count);
}

/// Accepts header values that begin or end with white space. Versions before 1.49 always do that, and 1.49 never.
static inline void martlet_nghttp2_accept_padded_values(nghttp2_option *option) {
    if (nghttp2_option_set_no_rfc9113_leading_and_trailing_ws_validation) {
        nghttp2_option_set_no_rfc9113_leading_and_trailing_ws_validation(option, 1);
    }
}

/// Turns off the limits on resets and on glitches.
static inline void martlet_nghttp2_disable_rate_limits(nghttp2_option *option) {
    if (nghttp2_option_set_stream_reset_rate_limit) nghttp2_option_set_stream_reset_rate_limit(option, INT64_MAX, 0);
    if (nghttp2_option_set_glitch_rate_limit) nghttp2_option_set_glitch_rate_limit(option, INT64_MAX, 0);
}

/// Lets other streams send between the frames of this one. Versions before 1.48 always do that. It fails only when memory has
/// run out, and the order then stays as it is.
static inline void martlet_nghttp2_interleave(nghttp2_session *session, int32_t stream) {
    // The default urgency of RFC 9218.
    const nghttp2_extpri priority = {.urgency = 3, .inc = 1};
    if (nghttp2_session_change_extpri_stream_priority) {
        nghttp2_session_change_extpri_stream_priority(session, stream, &priority, 1);
    }
}
