#include "server/store/snapshot/log_sender.h"

#include <utility>

#include <spdlog/spdlog.h>

namespace cairn::server {

void LogSender::turn(std::int64_t now_ns) {
    const raft::Core& core = node_.core();
    if (is_reading_) {
        return;
    }
    is_member_behind_ = false;
    if (core.log().first_stored_index() == core.log().first_index()) {
        restarts_.clear();
        return permit_.reset();
    }
    if (context_.log == nullptr) {
        return void(node_.compact(0));
    }
    std::map<raft::NodeId, raft::EntryRange> wanted;
    for (const raft::Progress& member : core.progress()) {
        const ResendPoint& restart = restarts_[member.id];
        const auto range = core.wanted_from_disk(member);
        is_member_behind_ = is_member_behind_ || range.has_value();
        if (range && (range->first != restart.index || now_ns >= restart.repeat_at_ns)) {
            wanted[member.id] = *range;
        }
    }
    if (wanted.empty()) {
        permit_.reset();
    } else if (permits_.try_acquire(permit_)) {
        const auto later = wanted.upper_bound(last_member_);
        const auto& [member, range] = later == wanted.end() ? *wanted.begin() : *later;
        context_.procedures.spawn(send(member, range));
    }
}

Procedure<> LogSender::send(raft::NodeId member, raft::EntryRange wanted) {
    last_member_ = member;
    const auto result = std::make_shared<raft::IoResult<std::vector<raft::Entry>>>();
    const auto job = [reader = context_.log, result, wanted, group = node_.core().options().group,
                      bytes_max = node_.core().options().append_bytes_max] {
        *result = reader->read(group, wanted, bytes_max);
    };
    is_reading_ = true;
    co_await context_.procedures.offload(context_.runner, job);
    is_reading_ = false;
    permit_.reset();
    raft::IoResult<std::vector<raft::Entry>>& read = *result;
    const raft::Index first = wanted.first;
    const raft::Core& core = node_.core();
    if (!read) {
        if (first >= core.log().first_stored_index()) {
            spdlog::warn("{}can't read log entry {} for node {}: {}; sending a snapshot instead",
                         log_prefix_, first, member, read.error().message());
            node_.compact(0, first + 1);
        }
        co_return;
    }
    const auto progress = std::ranges::find(core.progress(), member, &raft::Progress::id);
    if (!read->empty() && progress != core.progress().end() && !progress->knows_previous()) {
        restarts_[member] = {first, context_.procedures.now_ns() + repeat_ns};
    }
    node_.send_from_disk(member, std::move(*read));
}

}  // namespace cairn::server
