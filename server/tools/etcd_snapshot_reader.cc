#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <unordered_set>
#include <utility>
#include <vector>

#include <boost/endian/conversion.hpp>
#include <google/protobuf/unknown_field_set.h>
#include <spdlog/fmt/fmt.h>

#include "fsm/values/name_hash.h"
#include "mvccpb/kv.pb.h"
#include "server/backup/file_sha256.h"
#include "server/base/backup_trailer.h"
#include "server/tools/bolt_file.h"
#include "server/tools/etcd_snapshot.h"

namespace cairn::server {
namespace {

constexpr std::size_t etcd_revision_bytes = 17;
constexpr std::size_t etcd_batch_bytes_max = std::size_t{48} << 20;
constexpr std::size_t etcd_change_overhead_bytes = 200;  // in memory, beyond its encoded size

std::int64_t decode_etcd_number(std::string_view bytes) {
    return boost::endian::load_big_s64(reinterpret_cast<const unsigned char*>(bytes.data()));
}

std::optional<std::int64_t> decode_etcd_revision(std::string_view bytes) {
    if (bytes.size() != etcd_revision_bytes || bytes[8] != '_') {
        return std::nullopt;
    }
    return decode_etcd_number(bytes);
}

// Reads the changes from the newest to the oldest, so that the state never gets a replaced value.
class EtcdSnapshotReader {
 public:
    EtcdSnapshotReader(std::string_view prefix, ReadEtcdSnapshot& result)
        : prefix_(prefix), result_(result) {}

    Expected<> read(BoltReader& database);

 private:
    Expected<> read_meta(std::string_view name, std::string_view value);
    Expected<> read_lease(std::string_view id, std::string_view message);
    Expected<> read_change(std::string_view revision_bytes, std::string_view message);
    Expected<> begin_once(std::int64_t last_revision);
    Expected<> import_batch();
    Expected<> import_if_newest(mvccpb::KeyValue& change);

    std::string_view prefix_;
    ReadEtcdSnapshot& result_;
    std::deque<mvccpb::KeyValue> batch_;  // the newest first; a deletion has version 0
    std::size_t batch_bytes_ = 0;
    EtcdImport import_;
    std::int64_t compacted_revision_ = 0;
    std::map<fsm::LeaseId, std::int64_t> lease_ttls_s_;
    std::unordered_set<std::string, fsm::NameHash, std::equal_to<>> deleted_keys_;
    std::uint64_t keys_with_missing_lease_ = 0;
};

Expected<> EtcdSnapshotReader::read(BoltReader& database) {
    for (const auto& [bucket, visit] : {std::pair{"meta", &EtcdSnapshotReader::read_meta},
                                        std::pair{"lease", &EtcdSnapshotReader::read_lease},
                                        std::pair{"key", &EtcdSnapshotReader::read_change}}) {
        RAFT_RETURN_IF_FAILED(database.read_backward(bucket, std::bind_front(visit, this)));
    }
    RAFT_RETURN_IF_FAILED(begin_once(1));
    RAFT_RETURN_IF_FAILED(import_batch());
    if (prefix_.empty()) {
        for (const auto& [id, ttl_s] : lease_ttls_s_) {
            import_.add_lease(id, ttl_s);
        }
    }
    if (keys_with_missing_lease_ > 0) {
        result_.summary.warnings.push_back(
            fmt::format("keys whose lease is missing from the file never expire, as in etcd: {}",
                        keys_with_missing_lease_));
    }
    if (import_.keys_with_raised_version > 0) {
        result_.summary.warnings.push_back(
            fmt::format("modified keys with version 1, as from etcdctl migrate, get version 2: {}",
                        import_.keys_with_raised_version));
    }
    result_.summary.keys = import_.keys;
    result_.summary.leases = import_.leases;
    result_.summary.revision = import_.machine.applied_index();
    result_.state = std::move(import_.machine);
    return read_etcd_users(database, result_.users);
}

Expected<> EtcdSnapshotReader::read_meta(std::string_view name, std::string_view value) {
    if (name != "finishedCompactRev" && name != "scheduledCompactRev") {
        return {};
    }
    const std::optional<std::int64_t> revision = decode_etcd_revision(value);
    if (!revision) {
        return Error::damaged(fmt::format("corrupt: {} is not a revision", name));
    }
    compacted_revision_ = std::max(compacted_revision_, *revision);
    return {};
}

Expected<> EtcdSnapshotReader::read_lease(std::string_view id, std::string_view message) {
    using google::protobuf::UnknownField;
    google::protobuf::UnknownFieldSet fields;
    const auto number = [&fields](int field_number) -> std::int64_t {
        for (int i = 0; i < fields.field_count(); ++i) {
            const UnknownField& field = fields.field(i);
            if (field.number() == field_number && field.type() == UnknownField::TYPE_VARINT) {
                return static_cast<std::int64_t>(field.varint());
            }
        }
        return 0;
    };
    if (id.size() != sizeof(fsm::LeaseId) || !std::in_range<int>(message.size()) ||
        !fields.ParseFromArray(message.data(), static_cast<int>(message.size())) ||
        number(1) == 0 || number(1) != decode_etcd_number(id)) {
        return Error::damaged("corrupt: a lease can't be decoded");
    }
    lease_ttls_s_[number(1)] = std::max<std::int64_t>(number(2), 1);
    return {};
}

// A compaction can remove the last change, if that was a deletion.
Expected<> EtcdSnapshotReader::begin_once(std::int64_t last_revision) {
    return import_.machine.applied_index() == 0
               ? import_.begin(std::max(last_revision, compacted_revision_))
               : Expected<>();
}

Expected<> EtcdSnapshotReader::read_change(std::string_view revision_bytes,
                                           std::string_view message) {
    const bool is_deletion =
        revision_bytes.size() > etcd_revision_bytes && revision_bytes.ends_with('t');
    revision_bytes.remove_suffix(is_deletion ? 1 : 0);
    const std::optional<std::int64_t> revision = decode_etcd_revision(revision_bytes);
    if (!revision || *revision <= 0) {
        return Error::damaged("corrupt: a change has an invalid revision");
    }
    // `etcdutl snapshot restore --bump-revision` leaves an empty change, marked as compacted.
    if (message.empty() && !is_deletion && *revision <= compacted_revision_) {
        return begin_once(*revision);
    }
    mvccpb::KeyValue change;
    if (!std::in_range<int>(message.size()) ||
        !change.ParseFromArray(message.data(), static_cast<int>(message.size())) ||
        change.key().empty() ||
        (!is_deletion && (change.mod_revision() != *revision ||
                          !has_possible_revisions(change, static_cast<fsm::Index>(*revision))))) {
        return Error::damaged(
            fmt::format("corrupt: the change at revision {} is invalid", *revision));
    }
    RAFT_RETURN_IF_FAILED(begin_once(*revision));
    if (!change.key().starts_with(prefix_)) {
        return {};
    }
    if (is_deletion) {
        change.set_version(0);
    }
    batch_.push_back(std::move(change));
    batch_bytes_ += message.size() + etcd_change_overhead_bytes;
    return batch_bytes_ < etcd_batch_bytes_max ? Expected<>() : import_batch();
}

// A state takes keys much faster by name than in the order of their writes, and then has neighbors
// close together in memory. The position keeps the newest change of each key first.
Expected<> EtcdSnapshotReader::import_batch() {
    std::vector<std::pair<std::string_view, std::size_t>> sorted;
    sorted.reserve(batch_.size());
    for (const mvccpb::KeyValue& change : batch_) {
        sorted.emplace_back(change.key(), sorted.size());
    }
    std::ranges::sort(sorted);
    for (const auto& [name, position] : sorted) {
        RAFT_RETURN_IF_FAILED(import_if_newest(batch_[position]));
    }
    batch_.clear();
    batch_bytes_ = 0;
    return {};
}

Expected<> EtcdSnapshotReader::import_if_newest(mvccpb::KeyValue& change) {
    // The state also has the leases, whose names must not hide a key.
    if ((import_.machine.values().find(change.key()) != nullptr &&
         fsm::lease_id_of(change.key()) == 0) ||
        deleted_keys_.contains(change.key())) {
        return {};
    }
    if (change.version() == 0) {
        deleted_keys_.emplace(change.key());
        return {};
    }
    if (const auto lease = lease_ttls_s_.find(change.lease()); lease != lease_ttls_s_.end()) {
        import_.add_lease(lease->first, lease->second);
    } else if (change.lease() != 0) {
        change.set_lease(0);
        ++keys_with_missing_lease_;
    }
    return import_.add_key(change);
}

}  // namespace

std::string EtcdSnapshotSummary::text() const {
    return fmt::format("{} bytes, {} key{} and {} lease{} at revision {}", file_bytes, keys,
                       keys == 1 ? "" : "s", leases, leases == 1 ? "" : "s", revision);
}

bool is_etcd_snapshot(raft::FileSystem& files, const std::string& path) {
    const auto file = files.open(path, raft::FileSystem::OpenMode::read);
    std::string head;
    return file && (*file)->read_at(0, bolt_magic_end, head) && has_bolt_magic(head);
}

Expected<ReadEtcdSnapshot> read_etcd_snapshot(raft::FileSystem& files, const std::string& path,
                                              std::string_view prefix) {
    const auto file = files.open(path, raft::FileSystem::OpenMode::read);
    const raft::IoResult<std::uint64_t> size = file ? (*file)->size() : file.error();
    if (!size) {
        return Error::refused("can't be read: " + size.error().message());
    }
    constexpr std::uint64_t sector_bytes = 512;  // etcdutl recognizes the hash in the same way
    const bool has_checksum = *size % sector_bytes == Sha256::digest_bytes;
    const std::uint64_t database_bytes = *size - (has_checksum ? Sha256::digest_bytes : 0);
    ReadEtcdSnapshot result;
    result.summary.file_bytes = *size;
    result.summary.has_checksum = has_checksum;
    BoltReader database(**file);
    RAFT_RETURN_IF_FAILED(database.open(database_bytes));
    if (has_checksum) {
        RAFT_RETURN_IF_FAILED(check_appended_sha256(**file, database_bytes));
    }
    RAFT_RETURN_IF_FAILED(EtcdSnapshotReader(prefix, result).read(database));
    return result;
}

}  // namespace cairn::server
