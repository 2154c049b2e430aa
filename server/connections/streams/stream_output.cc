#include "server/connections/streams/stream_output.h"

#include <algorithm>
#include <functional>

#include "raft/core/invariant.h"
#include "server/budget/account.h"

namespace cairn::server {

void StreamOutput::add(std::string_view bytes, const SharedMessage& message) {
    const bool is_part = message && !bytes.empty() && !std::less()(bytes.data(), message->data()) &&
                         std::less()(bytes.data(), message->data() + message->size());
    // For a short message, a copy is cheaper than a reference and a buffer of its own in the write.
    constexpr std::size_t copied_message_bytes_max = 512;
    if (!is_part || message->size() <= copied_message_bytes_max) {
        own_ += bytes;
        return;
    }
    shared_bytes_ += bytes.size();
    Shared* const last = shared_.empty() ? nullptr : &shared_.back();
    if (last != nullptr && last->own_end == own_.size() &&
        last->part.data() + last->part.size() == bytes.data()) {
        last->part = {last->part.data(), last->part.size() + bytes.size()};
    } else {
        shared_.push_back({own_.size(), message, bytes});
    }
}

void StreamOutput::remove_suffix(std::string_view bytes) {
    RAFT_ASSERT(own_.ends_with(bytes) && shared_.empty() && sent_bytes_ == 0);
    own_.resize(own_.size() - bytes.size());
}

bool StreamOutput::is_full() const {
    // Asio writes at most 64 buffers at once, and a message may need two.
    constexpr std::size_t messages_max = 31;
    constexpr std::size_t bytes_max = 64 * 1024;
    constexpr std::size_t own_bytes_max = 8 * 1024;  // a slow client holds them for long
    return shared_.size() >= messages_max || own_.size() >= own_bytes_max ||
           own_.size() + shared_bytes_ >= bytes_max;
}

std::size_t StreamOutput::small_bytes() const {
    std::size_t bytes = own_.size();
    for (const Shared& shared : shared_) {
        bytes += shared.message->size() <= small_buffer_bytes_max ? shared.part.size() : 0;
    }
    return bytes;
}

void StreamOutput::get(std::vector<boost::asio::const_buffer>& buffers) const {
    buffers.clear();
    std::size_t skipped = sent_bytes_;
    const auto put = [&](std::string_view bytes) {
        const std::size_t cut = std::min(skipped, bytes.size());
        skipped -= cut;
        if (cut < bytes.size()) {
            buffers.emplace_back(bytes.data() + cut, bytes.size() - cut);
        }
    };
    const std::string_view own = own_;
    std::size_t begin = 0;
    for (const Shared& shared : shared_) {
        put(own.substr(begin, shared.own_end - begin));
        put(shared.part);
        begin = shared.own_end;
    }
    put(own.substr(begin));
}

void StreamOutput::consume(std::size_t bytes) {
    sent_bytes_ += bytes;
    if (unsent_bytes() == 0) {
        std::string().swap(own_);  // an assignment would keep its memory
        std::vector<Shared>().swap(shared_);
        shared_bytes_ = sent_bytes_ = 0;
    }
}

}  // namespace cairn::server
