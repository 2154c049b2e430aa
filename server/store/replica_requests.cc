// Replica: the requests of the gateways, and those that it answers itself.
#include <algorithm>
#include <utility>
#include <variant>

#include "raft/core/invariant.h"
#include "server/store/replica.h"

namespace cairn::server {

namespace {

constexpr std::string_view no_transactions_yet =
    "Transactions and leases are not available yet: every member must run a version of Cairn that "
    "supports them, and must have connected to the leader once.";
constexpr std::string_view no_tokens_yet =
    "Access tokens are not available yet: every member must run a version of Cairn that supports "
    "them, and must have connected to the leader once.";
constexpr std::string_view no_keep_expiry_yet =
    "keep_expiry is not available yet: every member must run a version of Cairn that supports it, "
    "and must have connected to the leader once.";
constexpr std::string_view no_max_bytes_yet =
    "max_bytes is not available yet: every member must run a version of Cairn that supports it, "
    "and must have connected to the leader once.";
constexpr std::string_view no_backup_access_yet =
    "Tokens for backups are not available yet: every member must run a version of Cairn that "
    "supports them, and must have connected to the leader once.";
constexpr std::string_view no_revocation_yet =
    "This token is in --admin-token-file, and members that run an earlier version of Cairn would "
    "create it again. Upgrade all members first, or restart them with a new token in the file.";

constexpr std::string_view no_forgetting_yet =
    "Forgetting is not available yet: every member must run a version of Cairn that supports it, "
    "and must have connected to the leader once.";

constexpr std::string_view no_stores_yet =
    "Stores are not available yet: every member must run a version of Cairn that supports them, "
    "and must have connected to the leader once.";

std::string_view not_available_before(fsm::Version needed) {
    return needed >= fsm::stores_version          ? no_stores_yet
           : needed >= fsm::history_version       ? no_forgetting_yet
           : needed >= fsm::etcd_version          ? no_etcd_yet
           : needed == fsm::backup_access_version ? no_backup_access_yet
           : needed == fsm::limits_version        ? no_max_bytes_yet
           : needed == fsm::attributes_version    ? no_keep_expiry_yet
           : needed == fsm::tokens_version        ? no_tokens_yet
                                                  : no_transactions_yet;
}

}  // namespace

void Replica::submit(AnyRequest request, ReplyChannel& channel) {
    request_turn_();
    std::visit([&](auto& some) { admit(std::move(some), channel); }, request);
}

void Replica::admit(const EndWait& end, ReplyChannel& /*channel*/) {
    reads_.end_wait(end);
}

void Replica::admit(const EndStreams& /*end*/, ReplyChannel& channel) {
    reads_.end_streams(channel);
}

template <class SomeRequest>
void Replica::admit(std::shared_ptr<SomeRequest> request, ReplyChannel& channel) {
    request->accept(channel, steady_ns_);
    if constexpr (requires { request->query.read; }) {
        request->served.consistency = request->query.read.consistency;
    }
    if (stopped_) {
        answer(request, Failure::draining);
    } else {
        start(std::move(request));
    }
}

template <class SomeRead>
void Replica::start(std::shared_ptr<SomeRead> read) {
    if constexpr (requires { reads_.submit(read); }) {
        reads_.submit(std::move(read));
    } else {
        RAFT_ASSERT(!"the node answers this request itself");
    }
}

void Replica::start(AskedPointer<Write> write) {
    const fsm::Version needed = write->query.needed_version;
    if (write->query.only_reads) {
        reads_.submit(write);
    } else if (needed == 0) {
        writes_.submit(std::move(write), steady_ns_);
    } else if (needed == fsm::tokens_version && revokes_operator_token(write->query)) {
        versions_.submit(std::move(write), fsm::strict_access_version, no_revocation_yet,
                         steady_ns_);
    } else {
        versions_.submit(std::move(write), needed, not_available_before(needed), steady_ns_);
    }
}

void Replica::start(const AskedPointer<GetStatus>& asked) {
    if (!host_.is_disk_stalled && !storage_.is_full() && lineage_.refusal().empty() &&
        !state_machine_.is_dropped()) {
        reads_.submit(asked);
    } else {
        // Not ready, whatever the leader says; it may be unreachable.
        host_.answer_status(*this, asked, Failure::none);
    }
}

void Replica::start(const AskedPointer<TakeSnapshot>& asked) {
    snapshot_requests_.push_back(asked);
    snapshots_.take([this, asked](raft::Index index, const std::string& error) {
        const auto found = std::ranges::find(snapshot_requests_, asked);
        if (found != snapshot_requests_.end()) {  // else it timed out
            asked->answer.index = index;
            asked->error = error;
            answer(*found, error.empty() ? Failure::none : Failure::disk_error);
            snapshot_requests_.erase(found);
        }
    });
}

void Replica::start(AskedPointer<ReadPiece> asked) {
    backups_.read(std::move(asked), steady_ns_);
}

void Replica::start(const AskedPointer<ReadRanges>& asked) {
    reads_.submit(asked, writes_.answered_index());
}

void Replica::open_backup(AskedPointer<CreateBackup> asked, Failure failure) {
    if (failure == Failure::none) {
        backups_.open(std::move(asked), state_machine_.applied_index());
    } else {
        answer(asked, failure);
    }
}

void Replica::expire_snapshot_requests() {
    std::erase_if(snapshot_requests_, [this](AskedPointer<TakeSnapshot>& asked) {
        if (steady_ns_ >= asked->deadline_ns) {
            answer(asked, Failure::unknown);
        }
        return asked == nullptr;
    });
}

}  // namespace cairn::server
