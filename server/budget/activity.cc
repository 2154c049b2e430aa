#include "server/budget/activity.h"

#include <algorithm>
#include <ctime>
#include <functional>

namespace cairn::server {

void Activity::note_identity(std::string_view name, bool is_visitor) {
    const std::size_t hash = std::hash<std::string_view>()(name) | 1U;
    if (identity_hash_.load(std::memory_order_relaxed) == hash) {
        return;
    }
    // If the mutex is busy, the next request records the name.
    if (const std::unique_lock lock(text_mutex_, std::try_to_lock); lock) {
        Identity identity{.is_visitor = is_visitor};
        name.copy(identity.name.data(), identity.name.size() - 1);
        identity_ = identity;
        identity_hash_.store(hash, std::memory_order_relaxed);
    }
}

std::optional<Activity::Identity> Activity::identity() const {
    const std::lock_guard lock(text_mutex_);
    return identity_;
}

// All threads that serve the user read these fields, so it writes them only when they change.
void Activity::note_use(std::string_view address, bool has_token, Period now) {
    constexpr auto relaxed = std::memory_order_relaxed;
    if (const std::int64_t now_s = std::time(nullptr); now_s != last_used_s()) {
        last_used_s_.store(now_s, relaxed);
        is_token_.store(has_token, relaxed);
    }
    const auto hash = static_cast<std::uint32_t>(std::hash<std::string_view>()(address));
    RecentAddress* oldest = addresses_.data();
    for (RecentAddress& recent : addresses_) {
        if (recent.hash.load(relaxed) == hash) {
            if (recent.seen.load(relaxed) != now) {
                recent.seen.store(now, relaxed);
            }
            return;
        }
        oldest = recent.seen.load(relaxed) < oldest->seen.load(relaxed) ? &recent : oldest;
    }
    if (oldest->seen.load(relaxed) >= now) {
        return;
    }
    if (const std::unique_lock lock(text_mutex_, std::try_to_lock); lock) {
        oldest->text[address.copy(oldest->text.data(), oldest->text.size() - 1)] = '\0';
        oldest->hash.store(hash, relaxed);
        oldest->seen.store(now, relaxed);
    }
}

std::uint64_t Activity::load(std::size_t memory_bytes, Period now) const {
    constexpr std::uint64_t bytes_per_request = 16 << 10;
    return reads.sum(now) + writes.sum(now) + refused.sum(now) +
           (bytes_in.sum(now) + bytes_out.sum(now) + memory_bytes) / bytes_per_request;
}

std::vector<std::string> Activity::addresses() const {
    const std::scoped_lock lock(text_mutex_);
    Period newest = 0;
    for (const RecentAddress& recent : addresses_) {
        newest = std::max(newest, recent.seen.load());
    }
    std::vector<std::string> texts;
    for (const RecentAddress& recent : addresses_) {
        // Two threads can add the same address at once.
        if (recent.text[0] != '\0' && recent.seen.load() + periods_per_minute > newest &&
            std::ranges::find(texts, recent.text.data()) == texts.end()) {
            texts.emplace_back(recent.text.data());
        }
    }
    return texts;
}

}  // namespace cairn::server
