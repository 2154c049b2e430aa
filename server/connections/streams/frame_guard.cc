#include "server/connections/streams/frame_guard.h"

#include <algorithm>

#include "fsm/text.h"

namespace cairn::server {
namespace {

constexpr unsigned final_bit = 0x80;    // of the first byte
constexpr unsigned control_bit = 0x08;  // of the first byte
constexpr unsigned close_byte = 0x88;   // the first byte
constexpr unsigned mask_bit = 0x80;     // of the second byte

// How many more bytes have the length.
std::size_t length_bytes_of(unsigned second_byte) {
    const unsigned length = second_byte & ~mask_bit;
    return length == 127 ? 8 : length == 126 ? 2 : 0;
}

}  // namespace

std::size_t FrameGuard::scan(std::string_view bytes, TimePoint now) {
    std::size_t at = 0;
    while (at < bytes.size() && !violation_) {
        if (payload_left_ > 0) {
            const auto taken = std::min<std::uint64_t>(payload_left_, bytes.size() - at);
            if (header_[0] == close_byte && (header_[1] & mask_bit) != 0 &&
                length_bytes_of(header_[1]) == 0) {
                take_close(bytes.substr(at, taken));
            }
            at += taken;
            payload_left_ -= taken;
            message_bytes_ += (header_[0] & control_bit) == 0 ? taken : 0;
        } else {
            message_began_ = message_began_.value_or(now);
            header_[header_bytes_++] = static_cast<unsigned char>(bytes[at++]);
            if (header_bytes_ < header_bytes_needed()) {
                continue;
            }
            begin_frame(now);
        }
        if (violation_) {
            return at - 1;  // Beast does nothing with a header or a close frame that isn't complete
        }
        if (payload_left_ == 0) {
            end_frame();
        }
    }
    return at;
}

std::size_t FrameGuard::header_bytes_needed() const {
    constexpr std::size_t mask_bytes = 4;
    return header_bytes_ < 2
               ? 2
               : 2 + length_bytes_of(header_[1]) + ((header_[1] & mask_bit) != 0 ? mask_bytes : 0);
}

void FrameGuard::begin_frame(TimePoint now) {
    header_bytes_ = 0;
    close_payload_.clear();
    const std::size_t length_bytes = length_bytes_of(header_[1]);
    payload_left_ = length_bytes == 0 ? header_[1] & ~mask_bit : 0;
    for (std::size_t i = 0; i < length_bytes; ++i) {
        payload_left_ = payload_left_ << 8U | header_[2 + i];
    }
    if (now - window_began_ >= std::chrono::seconds(1)) {
        window_began_ = now;
        control_frames_ = 0;
    }
    if (payload_left_ >> 63U != 0) {
        violation_ = {close_code::protocol_error, "the length of a frame is invalid"};
    } else if ((header_[0] & control_bit) == 0) {
        if (++fragments_ > fragments_max_) {
            violation_ = {close_code::policy, "a message has too many fragments"};
        }
    } else if (header_[0] != close_byte && ++control_frames_ > control_frames_max_) {
        violation_ = {close_code::policy, "too many pings and pongs in one second"};
    }
}

// Beast sends codes beyond the defined range back, and answers 1014 and invalid UTF-8 with 1002.
void FrameGuard::take_close(std::string_view masked) {
    for (const char byte : masked) {
        close_payload_ += static_cast<char>(byte ^ header_[2 + close_payload_.size() % 4]);
    }
    if (masked.size() < payload_left_ || close_payload_.size() < 2) {
        return;
    }
    constexpr unsigned code_max = 4999;
    const unsigned code = 256U * static_cast<unsigned char>(close_payload_[0]) +
                          static_cast<unsigned char>(close_payload_[1]);
    if (code > code_max) {
        violation_ = {close_code::protocol_error, "the close code is invalid"};
    } else if (!fsm::is_valid_utf8(std::string_view(close_payload_).substr(2))) {
        violation_ = {close_code::bad_data, "the close reason is not valid UTF-8"};
    } else if (code == close_code::bad_gateway) {
        violation_ = {close_code::bad_gateway, {}};
    }
}

void FrameGuard::end_frame() {
    if ((header_[0] & (final_bit | control_bit)) == final_bit) {
        fragments_ = 0;
        ++message_count_;
    }
    if (fragments_ == 0) {
        message_began_.reset();
        message_bytes_ = 0;
    }
}

void FrameGuard::restart_message(TimePoint now) {
    if (message_began_) {
        message_began_ = now;
    }
}

}  // namespace cairn::server
