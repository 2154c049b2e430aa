#include "fsm/values/lease_index.h"

#include "fsm/values/name_range.h"

namespace cairn::fsm {

void LeaseIndex::tie(const Stored& stored) {
    if (const Bytes& lease = stored.lease()) {
        tied_[std::string(*lease)].insert(&stored);
    }
}

void LeaseIndex::untie(const Stored& stored) {
    const Bytes& lease = stored.lease();
    const auto found = lease ? tied_.find(*lease) : tied_.end();
    if (found != tied_.end() && found->second.erase(&stored) > 0 && found->second.empty()) {
        tied_.erase(found);
    }
}

const LeaseIndex::Tied& LeaseIndex::tied_to(std::string_view lease) const {
    static const Tied none;
    const auto tied = tied_.find(lease);
    return tied == tied_.end() ? none : tied->second;
}

bool LeaseIndex::may_write_tied(const Token& token, std::string_view lease) const {
    const Tied& tied = tied_to(lease);
    for (auto next = tied.begin(); next != tied.end();) {
        const std::string_view name = (*next)->name();
        if (!token.allows({Access::write_only, name})) {
            return false;
        }
        const std::optional<std::string_view> end = token.rights->end_of_writable(name);
        next = end ? tied.lower_bound(*end) : tied.end();
    }
    return true;
}

void LeaseIndex::count_lease(const Stored& stored, int change) {
    if (!is_reserved(stored.name())) {
        return;
    }
    const auto held =
        leases_by_author_.try_emplace(std::string(stored.attribution().author())).first;
    held->second += static_cast<std::uint64_t>(change);
    if (held->second == 0) {
        leases_by_author_.erase(held);
    }
}

std::uint64_t LeaseIndex::granted_by(std::string_view author) const {
    const auto held = leases_by_author_.find(author);
    return held == leases_by_author_.end() ? 0 : held->second;
}

std::vector<const Stored*> LeaseIndex::take_tied(std::string_view lease) {
    const auto tied = tied_.find(lease);
    if (tied == tied_.end()) {
        return {};
    }
    std::vector<const Stored*> taken(tied->second.begin(), tied->second.end());
    tied_.erase(tied);
    return taken;
}

}  // namespace cairn::fsm
