#include "server/store/write/log_room.h"

#include <algorithm>

#include "fsm/command.h"

namespace cairn::server {

std::size_t log_memory_bytes(const raft::Log& log, raft::Index after, raft::Index last) {
    after = std::clamp(after, log.base().index, log.last_index());
    last = std::clamp(last, after, log.last_index());
    return log.bytes_after(after) - log.bytes_after(last) + (last - after) * entry_memory_bytes;
}

void LogRoom::start_turn(std::int64_t now_ns, std::size_t excess_bytes, std::size_t others_bytes,
                         std::size_t largest_bytes) {
    others_bytes_ = others_bytes;
    largest_bytes_ = largest_bytes;
    const std::size_t used_bytes = log_memory_bytes(core_.log()) + excess_bytes + others_bytes;
    const Room own{bytes_max_ - std::min(bytes_max_, used_bytes), bytes_max_};
    may_apply_ = own.free_bytes > 0 || excess_bytes <= bytes_max_ / 4;
    is_pacing_ = own.is_tight();
    tightest_ = own;
    if (!core_.is_leader()) {
        tell_leader(own, now_ns);
    }
    std::erase_if(tight_members_, [&](const auto& member) {
        return now_ns - member.second.last_ns > 10 * tell_ns;
    });
    for (const auto& [id, told] : tight_members_) {
        if (now_ns - told.progress_ns < patience_ns &&
            (!is_pacing_ || told.room.free_bytes < tightest_.free_bytes)) {
            is_pacing_ = true;
            tightest_ = told.room;
        }
    }
    has_plenty_ = tightest_.free_bytes > tightest_.bytes_max / 5;
    if (!is_pacing_ || (has_plenty_ && now_ns - period_began_ns_ >= period_ns)) {
        period_began_ns_ = now_ns;
        taken_bytes_.clear();
    }
    if (!is_pacing_) {
        paced_bytes_.clear();
        heaviest_bytes_ = 0;
    }
}

void LogRoom::tell_leader(const Room& own, std::int64_t now_ns) {
    const bool is_due =
        own.is_tight() != last_told_.is_tight() || (own.is_tight() && now_ns - told_ns_ >= tell_ns);
    if (!is_due || core_.leader_id() == 0) {
        return;
    }
    v1::PeerNote note;
    note.mutable_log_room()->set_free_bytes(own.free_bytes);
    note.mutable_log_room()->set_bytes_max(own.bytes_max);
    // If it is lost, it is told again or expires.
    transport_.send_application(core_.leader_id(), note.SerializeAsString());
    last_told_ = own;
    told_ns_ = now_ns;
}

void LogRoom::on_told(raft::NodeId from, const v1::LogRoom& room, std::int64_t now_ns) {
    // Light writers go on even if a follower's log is full: the quorum may not need it.
    const Room told{std::max(room.free_bytes(), room.bytes_max() / 8), room.bytes_max()};
    if (!told.is_tight()) {
        tight_members_.erase(from);
        return;
    }
    const Told first{told, now_ns, told.free_bytes};
    Told& member = tight_members_.try_emplace(from, first).first->second;
    // Under a lasting load, the log of a healthy member stays tight from one snapshot to the next.
    if (told.free_bytes > member.free_bytes_min + told.bytes_max / 16) {
        member = first;
    }
    member.free_bytes_min = std::min(member.free_bytes_min, told.free_bytes);
    member.room = told;
    member.last_ns = now_ns;
}

bool LogRoom::has_part_for(const Writer& writer, std::string_view command) const {
    const bool stores = fsm::needs_room(command);
    const std::size_t bytes = command.size() + entry_memory_bytes;
    // If snapshots fail for lack of disk space, deletes can make them fit.
    const std::size_t reserved_bytes = stores ? tightest_.bytes_max / 32 : 0;
    if (bytes + reserved_bytes > tightest_.free_bytes) {
        return false;
    }
    const auto taken = taken_bytes_.find({writer, stores});
    if (taken == taken_bytes_.end()) {
        return true;
    }
    // A log can stay tight through many snapshots, in which even a light user's bytes add up.
    const bool is_light = paced_bytes_.at(writer.owner) + bytes <=
                          std::max(tightest_.free_bytes, heaviest_bytes_ / 2);
    return taken->second + bytes <= tightest_.free_bytes / (is_light && !has_plenty_ ? 1 : 4);
}

void LogRoom::take(const Writer& writer, std::string_view command) {
    if (is_pacing_) {
        const std::size_t bytes = command.size() + entry_memory_bytes;
        taken_bytes_[{writer, fsm::needs_room(command)}] += bytes;
        heaviest_bytes_ = std::max(heaviest_bytes_, paced_bytes_[writer.owner] += bytes);
        tightest_.free_bytes -= std::min(tightest_.free_bytes, bytes);
    }
}

// Entries that aren't committed may need later ones to become so, and no snapshot frees them.
// Only the stores with the largest logs wait.
bool LogRoom::is_full() const {
    const std::size_t own_bytes = log_memory_bytes(core_.log());
    return own_bytes + others_bytes_ >= bytes_max_ &&
           log_memory_bytes(core_.log(), 0, core_.commit_index()) >
               std::min(std::max(own_bytes, largest_bytes_), bytes_max_) / 2;
}

}  // namespace cairn::server
