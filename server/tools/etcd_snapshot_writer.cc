#include <algorithm>
#include <map>
#include <utility>

#include <boost/endian/conversion.hpp>
#include <google/protobuf/unknown_field_set.h>
#include <spdlog/fmt/fmt.h>

#include "fsm/serialize.h"
#include "fsm/values/name_range.h"
#include "mvccpb/kv.pb.h"
#include "server/backup/file_sha256.h"
#include "server/base/backup_trailer.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/tools/bolt_file.h"
#include "server/tools/etcd_snapshot.h"

namespace cairn::server {
namespace {

// Clients may have seen writes after the backup, and etcd must not reuse their revisions.
constexpr fsm::Index etcd_revision_bump = 1'000'000'000;
constexpr std::size_t etcd_default_request_bytes = std::size_t{1536} << 10;
constexpr std::uint64_t etcd_default_quota_bytes = std::uint64_t{2} << 30;

std::string encode_etcd_number(std::uint64_t number) {
    std::string bytes(sizeof number, '\0');
    boost::endian::store_big_u64(reinterpret_cast<unsigned char*>(bytes.data()), number);
    return bytes;
}

std::string encode_etcd_revision(fsm::Index revision, std::uint64_t position) {
    return encode_etcd_number(revision) + '_' + encode_etcd_number(position);
}

class EtcdSnapshotWriter {
 public:
    EtcdSnapshotWriter(const fsm::StateMachine& state, raft::File& file)
        : state_(state), file_(file), database_(file) {}

    raft::IoResult<EtcdSnapshotSummary> write();

 private:
    struct AffectedKeys {
        std::uint64_t count = 0;
        std::string_view example;
    };

    void warn(std::string_view text, const fsm::Stored& stored);
    void collect();
    fsm::LeaseId lease_of(const fsm::Stored& stored);
    fsm::LeaseId lease_for_deadline(const fsm::Stored& stored);
    void write_keys();
    void write_leases();

    const fsm::StateMachine& state_;
    raft::File& file_;
    BoltWriter database_;
    std::vector<std::pair<fsm::Index, const fsm::Stored*>> keys_;  // by index, then name
    std::map<std::uint64_t, std::int64_t> lease_ttls_s_;  // unsigned ids have the file's order
    std::map<const fsm::Stored*, fsm::LeaseId> new_leases_;
    // New ids start far above the small ids that people choose, which clients may still hold.
    std::uint64_t next_lease_id_ = std::uint64_t{1} << 62U;
    std::map<std::string_view, AffectedKeys> warnings_;
};

void EtcdSnapshotWriter::warn(std::string_view text, const fsm::Stored& stored) {
    AffectedKeys& affected = warnings_[text];
    if (affected.count++ == 0) {
        affected.example = stored.name();
    }
}

void EtcdSnapshotWriter::collect() {
    keys_.reserve(state_.size());
    for (const fsm::Stored& stored : state_.values()) {
        if (state_.is_overdue(stored)) {
            continue;
        }
        if (const fsm::LeaseId id = fsm::lease_id_of(stored.name()); id != 0) {
            lease_ttls_s_[static_cast<std::uint64_t>(id)] =
                stored.deadline_ns() == 0 ? fsm::lease_ttl_s_max : fsm::granted_ttl_s(stored);
            if (id < 0) {
                warn("etcd may not load leases with negative ids, and then keeps their keys",
                     stored);
            }
        } else if (fsm::is_reserved(stored.name())) {
            warn("values under .etcd-leases/ that aren't leases are left out", stored);
        } else {
            keys_.emplace_back(stored.index(), &stored);
        }
    }
    std::ranges::sort(keys_, [](const auto& a, const auto& b) {
        return a.first != b.first ? a.first < b.first : a.second->name() < b.second->name();
    });
}

fsm::LeaseId EtcdSnapshotWriter::lease_for_deadline(const fsm::Stored& stored) {
    if (stored.deadline_ns() == 0) {
        return 0;
    }
    fsm::LeaseId& id = new_leases_[&stored];
    if (id == 0) {
        const std::int64_t left_s = (stored.deadline_ns() - state_.time_ns() - 1) / ns_per_s + 1;
        while (!lease_ttls_s_.emplace(next_lease_id_, left_s).second) {
            ++next_lease_id_;
        }
        id = static_cast<fsm::LeaseId>(next_lease_id_);
        warn("values with a TTL get a new lease for the time that they had left", stored);
    }
    return id;
}

fsm::LeaseId EtcdSnapshotWriter::lease_of(const fsm::Stored& stored) {
    if (!stored.lease()) {
        return lease_for_deadline(stored);
    }
    const fsm::Stored& lease = *state_.values().find(*stored.lease());
    if (const fsm::LeaseId id = fsm::lease_id_of(lease.name()); id != 0) {
        if (stored.deadline_ns() != 0) {
            warn("values with both a TTL and an etcd lease keep only the lease", stored);
        }
        return id;
    }
    warn("values that are tied to another still expire with it, but aren't deleted with it",
         stored);
    const bool expires_first =
        stored.deadline_ns() != 0 &&
        (lease.deadline_ns() == 0 || stored.deadline_ns() < lease.deadline_ns());
    return lease_for_deadline(expires_first ? stored : lease);
}

void EtcdSnapshotWriter::write_keys() {
    mvccpb::KeyValue key;
    std::uint64_t position = 0;
    for (const auto& [index, stored] : keys_) {
        position = std::cmp_equal(index, key.mod_revision()) ? position + 1 : 0;
        key.mutable_key()->assign(stored->name());
        key.mutable_value()->assign(*stored->bytes());
        key.set_create_revision(static_cast<std::int64_t>(stored->create_index()));
        key.set_mod_revision(static_cast<std::int64_t>(index));
        key.set_version(static_cast<std::int64_t>(stored->overwrites() + 1));
        key.set_lease(lease_of(*stored));
        if (key.key().size() + key.value().size() > etcd_default_request_bytes) {
            warn("etcd needs a higher --max-request-bytes to write values over 1.5 MiB", *stored);
        }
        database_.add(encode_etcd_revision(index, position), key.SerializeAsString());
    }
    database_.end_bucket("key");
}

void EtcdSnapshotWriter::write_leases() {
    for (const auto& [id, ttl_s] : lease_ttls_s_) {
        google::protobuf::UnknownFieldSet fields;
        fields.AddVarint(1, id);
        fields.AddVarint(2, static_cast<std::uint64_t>(ttl_s));
        std::string message;
        fsm::serialize_into(fields, message);
        database_.add(encode_etcd_number(id), std::move(message));
    }
    database_.end_bucket("lease");
}

raft::IoResult<EtcdSnapshotSummary> EtcdSnapshotWriter::write() {
    EtcdSnapshotSummary summary;
    summary.revision = state_.applied_index() + etcd_revision_bump;
    collect();
    database_.end_bucket("alarm");
    write_etcd_users(state_.tokens()->users(), database_);
    database_.end_bucket("cluster");
    write_keys();
    write_leases();
    database_.end_bucket("members");
    database_.end_bucket("members_removed");
    // etcd continues from the compacted revision, and refuses to read or watch before it.
    database_.add("finishedCompactRev", encode_etcd_revision(summary.revision, 0));
    database_.add("scheduledCompactRev", encode_etcd_revision(summary.revision, 0));
    database_.end_bucket("meta");
    const raft::IoResult<std::uint64_t> bytes = database_.finish();
    RAFT_RETURN_IF_FAILED(bytes);
    RAFT_RETURN_IF_FAILED(append_sha256(file_, *bytes));

    summary.file_bytes = *bytes + Sha256::digest_bytes;
    summary.keys = keys_.size();
    summary.leases = lease_ttls_s_.size();
    for (const auto& [text, affected] : warnings_) {
        summary.warnings.push_back(fmt::format(
            "{}: {}{}", text, in_quotes(affected.example),
            affected.count == 1 ? "" : fmt::format(" and {} more", affected.count - 1)));
    }
    if (*bytes > etcd_default_quota_bytes) {
        summary.warnings.emplace_back(
            "the file exceeds etcd's default quota of 2 GiB; raise --quota-backend-bytes");
    }
    return summary;
}

}  // namespace

raft::IoResult<EtcdSnapshotSummary> write_etcd_snapshot(const fsm::StateMachine& state,
                                                        raft::File& file) {
    return EtcdSnapshotWriter(state, file).write();
}

}  // namespace cairn::server
