#include "server/identity/accepted_jwts.h"

#include <algorithm>
#include <mutex>
#include <utility>

#include "server/base/duration.h"

namespace cairn::server {
namespace {

constexpr std::size_t accepted_jwt_bytes_max = std::size_t{16} << 20;
constexpr std::size_t jwt_expiries_max = 65'536;

// An estimate.
std::size_t accepted_bytes_of(std::string_view text, const VerifiedJwt& jwt) {
    std::size_t bytes = 512 + text.size() + jwt.subject.size() + jwt.name.size();
    for (const auto& [name, value] : jwt.claims) {
        bytes += 96 + name.size() + value.size();
    }
    return bytes;
}

}  // namespace

std::size_t AcceptedJwts::TailHash::operator()(std::string_view text) const {
    return std::hash<std::string_view>()(
        text.substr(text.size() - std::min<std::size_t>(text.size(), 64)));
}

std::shared_ptr<const VerifiedJwt> AcceptedJwts::find(std::string_view text,
                                                      std::int64_t now_utc_ns) const {
    const std::shared_lock lock(mutex_);
    const auto found = by_text_.find(text);
    return found != by_text_.end() && found->second->jwt->is_valid(now_utc_ns) ? found->second->jwt
                                                                               : nullptr;
}

void AcceptedJwts::add(std::string_view text, std::shared_ptr<const VerifiedJwt> jwt,
                       std::int64_t now_utc_ns) {
    const std::size_t bytes = accepted_bytes_of(text, *jwt);
    const std::lock_guard lock(mutex_);
    expiries_utc_ns_.insert(jwt->expires_utc_ns);
    if (expiries_utc_ns_.size() > jwt_expiries_max) {
        const auto latest = std::prev(expiries_utc_ns_.end());
        untracked_until_utc_ns_ = std::max(untracked_until_utc_ns_, *latest);
        expiries_utc_ns_.erase(latest);
    }
    while (!entries_.empty() && (bytes_ + bytes > accepted_jwt_bytes_max ||
                                 !entries_.front().jwt->is_valid(now_utc_ns))) {
        const Entry& oldest = entries_.front();
        // A newer entry may have the same text.
        if (const auto found = by_text_.find(oldest.text);
            found != by_text_.end() && found->second == &oldest) {
            by_text_.erase(found);
        }
        bytes_ -= oldest.bytes;
        entries_.pop_front();
    }
    entries_.push_back({std::string(text), std::move(jwt), bytes});
    bytes_ += bytes;
    by_text_.erase(text);
    by_text_.emplace(entries_.back().text, &entries_.back());
}

bool AcceptedJwts::take_expiry(std::int64_t now_utc_ns) {
    const std::lock_guard lock(mutex_);
    const auto first_valid = expiries_utc_ns_.upper_bound(now_utc_ns);
    if (first_valid == expiries_utc_ns_.begin()) {
        return false;
    }
    expiries_utc_ns_.erase(expiries_utc_ns_.begin(), first_valid);
    if (now_utc_ns < untracked_until_utc_ns_) {
        expiries_utc_ns_.insert((now_utc_ns / ns_per_s + 1) * ns_per_s);
    }
    return true;
}

}  // namespace cairn::server
