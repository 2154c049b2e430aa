#include "raft/core/configuration.h"

#include <algorithm>
#include <iterator>

#include "raft/core/invariant.h"
#include "raft/core/little_endian.h"

namespace cairn::raft {

namespace {

bool has(const std::vector<NodeId>& ids, NodeId id) {
    return std::binary_search(ids.begin(), ids.end(), id);
}

void sort_unique(std::vector<NodeId>& ids) {
    std::sort(ids.begin(), ids.end());
    ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
}

bool is_set_of_ids(const std::vector<NodeId>& ids) {
    return std::adjacent_find(ids.begin(), ids.end(), std::greater_equal<>()) == ids.end() &&
           (ids.empty() || ids.front() != 0);
}

constexpr std::uint8_t format_version = 1;
constexpr std::uint8_t format_version_with_founding = 2;
constexpr std::uint8_t format_version_with_rejoins = 3;
constexpr std::uint8_t format_version_with_retired_disks = 4;
constexpr std::uint8_t flag_stays_learner = 1;

std::uint8_t format_version_of(const Configuration& configuration) {
    if (!configuration.retired_disks.empty()) {
        return format_version_with_retired_disks;
    }
    if (configuration.rejoins != 0) {
        return format_version_with_rejoins;
    }
    const bool has_founding = configuration.founding_id != 0 || configuration.inherited_index != 0;
    return has_founding ? format_version_with_founding : format_version;
}

void put_ids(std::string& bytes, const std::vector<NodeId>& ids) {
    bytes += little_endian(static_cast<std::uint32_t>(ids.size()));
    for (const NodeId id : ids) {
        bytes += little_endian(id);
    }
}

std::vector<NodeId> take_ids(ByteReader& reader) {
    std::vector<NodeId> ids;
    for (auto count = reader.number<std::uint32_t>(); count > 0 && reader.is_complete(); --count) {
        ids.push_back(reader.number<NodeId>());
    }
    return ids;
}

}  // namespace

bool is_member_address(std::string_view address) {
    return address.size() <= member_address_bytes_max &&
           std::all_of(address.begin(), address.end(),
                       [](char c) { return c > ' ' && c < '\x7f'; });
}

bool Configuration::is_voter(NodeId id) const {
    return has(voters, id) || has(outgoing_voters, id);
}

bool Configuration::may_campaign(NodeId id) const {
    return has(voters, id) || (has(outgoing_voters, id) && !has(learners, id));
}

bool Configuration::is_learner(NodeId id) const {
    return has(learners, id);
}

bool Configuration::contains(NodeId id) const {
    return is_voter(id) || has(learners, id);
}

bool Configuration::was_removed(NodeId id) const {
    return has(removed, id);
}

const Member* Configuration::detail(NodeId id) const {
    const auto found = std::ranges::lower_bound(details, id, {}, &Member::id);
    return found != details.end() && found->id == id ? &*found : nullptr;
}

std::vector<NodeId> Configuration::members() const {
    std::vector<NodeId> all = voters;
    all.insert(all.end(), outgoing_voters.begin(), outgoing_voters.end());
    all.insert(all.end(), learners.begin(), learners.end());
    sort_unique(all);
    return all;
}

Configuration configuration_of(std::vector<NodeId> voters) {
    sort_unique(voters);
    Configuration configuration;
    configuration.voters = std::move(voters);
    return configuration;
}

std::string validate(const Configuration& configuration) {
    if (configuration.voters.empty()) {
        return "the configuration must have voters";
    }
    for (const std::vector<NodeId>* ids : {&configuration.voters, &configuration.outgoing_voters,
                                           &configuration.learners, &configuration.removed}) {
        if (!is_set_of_ids(*ids)) {
            return "node ids must be sorted, unique and not 0";
        }
    }
    if (configuration.voters.size() > voters_max ||
        configuration.outgoing_voters.size() > voters_max ||
        configuration.learners.size() > learners_max ||
        configuration.removed.size() > removed_max ||
        configuration.retired_disks.size() > retired_disks_max) {
        return "the configuration has too many members";
    }
    for (const NodeId id : configuration.learners) {
        if (has(configuration.voters, id)) {
            return "a node must not be both voter and learner";
        }
    }
    NodeId previous = 0;
    for (const Member& member : configuration.details) {
        if (member.id <= previous || !configuration.contains(member.id) ||
            !is_member_address(member.address)) {
            return "member details must be sorted, and describe members with valid "
                   "addresses";
        }
        previous = member.id;
    }
    for (const NodeId id : configuration.removed) {
        if (has(configuration.voters, id) || has(configuration.learners, id)) {
            return "a member must not be listed as removed";
        }
    }
    return {};
}

// Little-endian: a version, the four lists of ids, the details. Each list begins with its length.
// Version 2 has the founding id and the inherited index before the lists. It is written only if one
// of them is set, because members of an earlier release can't read it.
// Likewise, version 3 adds the count of rejoins, and version 4 the retired disks.
std::string encode_configuration(const Configuration& configuration) {
    const std::uint8_t version = format_version_of(configuration);
    std::string bytes(little_endian(version));
    if (version >= format_version_with_founding) {
        bytes += little_endian(configuration.founding_id);
        bytes += little_endian(configuration.inherited_index);
    }
    if (version >= format_version_with_rejoins) {
        bytes += little_endian(configuration.rejoins);
    }
    if (version >= format_version_with_retired_disks) {
        bytes += little_endian(static_cast<std::uint32_t>(configuration.retired_disks.size()));
        for (const RetiredDisk& disk : configuration.retired_disks) {
            bytes += little_endian(disk.member);
            bytes += little_endian(disk.disk_id);
            bytes += little_endian(static_cast<std::uint8_t>(disk.is_repaired));
        }
    }
    put_ids(bytes, configuration.voters);
    put_ids(bytes, configuration.outgoing_voters);
    put_ids(bytes, configuration.learners);
    put_ids(bytes, configuration.removed);
    bytes += little_endian(static_cast<std::uint32_t>(configuration.details.size()));
    for (const Member& member : configuration.details) {
        bytes += little_endian(member.id);
        bytes += little_endian(member.disk_id);
        bytes += little_endian(member.stays_learner ? flag_stays_learner : std::uint8_t{0});
        bytes += little_endian(static_cast<std::uint16_t>(member.address.size()));
        bytes += member.address;
    }
    return bytes;
}

bool decode_configuration(std::string_view bytes, Configuration& configuration) {
    ByteReader reader(bytes);
    const auto version = reader.number<std::uint8_t>();
    Configuration decoded;
    if (version >= format_version_with_founding) {
        decoded.founding_id = reader.number<std::uint64_t>();
        decoded.inherited_index = reader.number<Index>();
    }
    if (version >= format_version_with_rejoins) {
        decoded.rejoins = reader.number<std::uint64_t>();
    }
    for (auto count = version >= format_version_with_retired_disks ? reader.number<std::uint32_t>()
                                                                   : 0;
         count > 0 && reader.is_complete(); --count) {
        RetiredDisk& disk = decoded.retired_disks.emplace_back();
        disk.member = reader.number<NodeId>();
        disk.disk_id = reader.number<std::uint64_t>();
        const auto flag = reader.number<std::uint8_t>();
        if (flag > 1) {
            return false;
        }
        disk.is_repaired = flag == 1;
    }
    if (version != format_version_of(decoded)) {
        return false;
    }
    decoded.voters = take_ids(reader);
    decoded.outgoing_voters = take_ids(reader);
    decoded.learners = take_ids(reader);
    decoded.removed = take_ids(reader);
    for (auto count = reader.number<std::uint32_t>(); count > 0 && reader.is_complete(); --count) {
        Member member;
        member.id = reader.number<NodeId>();
        member.disk_id = reader.number<std::uint64_t>();
        const auto flags = reader.number<std::uint8_t>();
        if (flags > flag_stays_learner) {
            return false;
        }
        member.stays_learner = flags == flag_stays_learner;
        member.address = reader.text(reader.number<std::uint16_t>());
        decoded.details.push_back(std::move(member));
    }
    if (!reader.is_complete() || !reader.rest().empty() || !validate(decoded).empty()) {
        return false;
    }
    configuration = std::move(decoded);
    return true;
}

ConfigurationLog::ConfigurationLog(Index base_index, Configuration base) {
    entries_.push_back({base_index, std::move(base)});
}

const Configuration& ConfigurationLog::at(Index index) const {
    const auto after = std::find_if(entries_.begin() + 1, entries_.end(),
                                    [index](const Entry& entry) { return entry.index > index; });
    return std::prev(after)->configuration;
}

void ConfigurationLog::append(Index index, Configuration configuration) {
    RAFT_ASSERT(index > current_index());
    entries_.push_back({index, std::move(configuration)});
    ++version_;
}

void ConfigurationLog::truncate_from(Index index) {
    while (entries_.size() > 1 && entries_.back().index >= index) {
        entries_.pop_back();
        ++version_;
    }
}

void ConfigurationLog::compact(Index index) {
    while (entries_.size() > 1 && entries_[1].index <= index) {
        entries_.erase(entries_.begin());
    }
}

void ConfigurationLog::reset(Index index, Configuration configuration, bool keep_later) {
    std::vector<Entry> kept;
    kept.push_back({index, std::move(configuration)});
    for (Entry& entry : entries_) {
        if (keep_later && entry.index > index) {
            kept.push_back(std::move(entry));
        }
    }
    entries_ = std::move(kept);
    ++version_;
}

}  // namespace cairn::raft
