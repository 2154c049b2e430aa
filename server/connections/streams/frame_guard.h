// Watches the frames of a WebSocket client on their way to Beast, for the limits that Beast 1.81
// can't keep: it doesn't say when a message has begun, counts neither fragments nor pings, and
// takes a length with its top bit set for a long message (RFC 6455 §5.2). It also answers some
// close frames with a wrong code.
//
// No sockets, for any thread. It decodes only close frames; Beast checks and decodes the others.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace cairn::server {

namespace close_code {
inline constexpr std::uint16_t going_away = 1001;
inline constexpr std::uint16_t protocol_error = 1002;
inline constexpr std::uint16_t unsupported_data = 1003;
inline constexpr std::uint16_t bad_data = 1007;
inline constexpr std::uint16_t policy = 1008;
inline constexpr std::uint16_t too_big = 1009;
inline constexpr std::uint16_t try_again_later = 1013;
inline constexpr std::uint16_t bad_gateway = 1014;
}  // namespace close_code

struct FrameViolation {
    std::uint16_t close_code = 0;
    std::string_view text;  // static storage
};

class FrameGuard {
 public:
    using TimePoint = std::chrono::steady_clock::time_point;

    // `fragments_max` is for one message, `control_frames_max` for one second.
    FrameGuard(std::uint32_t fragments_max, std::uint32_t control_frames_max)
        : fragments_max_(fragments_max), control_frames_max_(control_frames_max) {}

    // Takes the next bytes, in pieces of any size. Returns how many of them Beast may get: all, or
    // those before a violation.
    std::size_t scan(std::string_view bytes, TimePoint now);

    const std::optional<FrameViolation>& violation() const { return violation_; }
    // When the message that isn't complete began; none between messages.
    const std::optional<TimePoint>& message_began() const { return message_began_; }
    // Of its payload.
    std::uint64_t message_bytes() const { return message_bytes_; }
    // The number of whole messages so far. It wraps around.
    std::uint32_t message_count() const { return message_count_; }
    // The client couldn't send until now.
    void restart_message(TimePoint now);

 private:
    std::size_t header_bytes_needed() const;
    void begin_frame(TimePoint now);
    void take_close(std::string_view masked);
    void end_frame();

    const std::uint32_t fragments_max_;
    const std::uint32_t control_frames_max_;
    std::array<unsigned char, 14> header_{};
    std::uint8_t header_bytes_ = 0;
    std::uint32_t fragments_ = 0;       // of the message that has begun
    std::uint32_t control_frames_ = 0;  // since window_began_
    std::uint32_t message_count_ = 0;
    std::uint64_t payload_left_ = 0;  // of this frame
    std::uint64_t message_bytes_ = 0;
    std::string close_payload_;  // unmasked
    std::optional<TimePoint> message_began_;
    TimePoint window_began_{};
    std::optional<FrameViolation> violation_;
};

}  // namespace cairn::server
