#include "raft/disk/wal_recovery.h"

#include <algorithm>
#include <array>
#include <utility>

#include "raft/core/invariant.h"
#include "raft/disk/wal_reader.h"

namespace cairn::raft {
namespace {

IoResult<void> unless_disk_full(const IoResult<void>& result) {
    return is_disk_full(result.error()) ? IoResult<void>() : result;
}

// After the last byte that isn't zero.
std::size_t end_of_content(std::string_view bytes) {
    static constexpr std::array<char, 4096> zeros{};
    while (bytes.ends_with(std::string_view(zeros.data(), zeros.size()))) {
        bytes.remove_suffix(zeros.size());
    }
    return bytes.find_last_not_of('\0') + 1;
}

class Recovery {
 public:
    Recovery(FileSystem& files, const std::string& directory, const WalOptions& options,
             WalState& state)
        : files_(files),
          directory_(directory),
          options_(options),
          state_(state),
          reader_(files, directory, WalOwner{options.cluster_id, options.node_id}) {
        replay_.first_kept = options.snapshot_index;
        replay_.is_skipped = options.is_skipped;
    }

    bool run(std::map<GroupId, WalGroupState>& groups, WalOpenFailure& failure) {
        if (const IoResult<void> done = read_and_repair(); !done) {
            fault_ = {.name = name_, .what = done.error().message()};
        }
        if (!fault_.what.empty()) {
            failure = {.error = fault_.error, .detail = path_of(fault_.name) + ": " + fault_.what};
            return false;
        }
        groups = std::move(replay_.groups);
        return true;
    }

 private:
    std::string path_of(const std::string& name) const { return directory_ + "/" + name; }

    // An error concerns the file name_, or the directory if that is empty. If the log can't be
    // read or is corrupt, this sets fault_ instead, and repairs nothing.
    IoResult<void> read_and_repair() {
        RAFT_RETURN_IF_FAILED(files_.create_directories(directory_));
        if (!reader_.open()) {
            fault_ = reader_.fault();
            return {};
        }
        RAFT_RETURN_IF_FAILED(open_newest());
        for (auto step = reader_.next(); step != WalReader::Step::end; step = reader_.next()) {
            if (step == WalReader::Step::fault) {
                fault_ = reader_.fault();
                return {};
            }
            if (!take_segment()) {
                return {};
            }
        }
        return repair();
    }

    // Makes reads of the newest segment show what is on the disk. The page cache can have more:
    // writes that were never synced, and even some that it considers clean after a failed sync.
    IoResult<void> open_newest() {
        name_ = reader_.newest_name();
        if (name_.empty()) {
            return {};
        }
        IoResult<std::unique_ptr<File>> file =
            files_.open(path_of(name_), FileSystem::OpenMode::read_write);
        RAFT_RETURN_IF_FAILED(file);
        state_.file = std::move(*file);
        if (!options_.sync) {
            return {};
        }
        IoResult<void> synced = state_.file->sync();
        if (is_disk_full(synced.error())) {
            // Those writes are lost, which is fine. None may still be waiting in the cache.
            synced = state_.file->sync();
        }
        state_.file->drop_cache();
        return synced;
    }

    bool take_segment() {
        const WalSegmentHeader& header = reader_.header();
        const WalSegmentScan& scan = reader_.scan();
        state_.segments.push_back({.number = header.number,
                                   .segment_bytes = header.segment_bytes,
                                   .seed = wal_record_seed(header),
                                   .end_offset = scan.end_offset});
        for (const WalRecord& record : scan.records) {
            const std::string wrong = replay_.apply(record);
            if (!wrong.empty()) {
                fault_ = {.error = WalOpenError::corruption, .name = reader_.name(), .what = wrong};
                return false;
            }
            state_.note(record.header);
        }
        if (options_.on_segment) {
            options_.on_segment(reader_);
        }
        state_.position = scan.end_offset;
        state_.ended = scan.ended;
        state_.next_sequence = scan.next_sequence;
        state_.has_append = scan.end_offset > wal_segment_header_bytes;
        state_.epoch = header.epoch;
        return true;
    }

    IoResult<void> repair() {
        if (!state_.segments.empty()) {
            state_.remains_end = state_.ended ? 0 : end_of_content(reader_.bytes());
            RAFT_RETURN_IF_FAILED(unless_disk_full(rewrite_last_append()));
        }
        RAFT_RETURN_IF_FAILED(sync_directory());
        return tend_reserves();
    }

    // The last append counts from now on. Dropping the cache is only advice to the system, so the
    // append is also written again if there is room. The reader still has the newest segment.
    IoResult<void> rewrite_last_append() {
        const std::string_view bytes = reader_.bytes();
        const std::uint64_t append_at = reader_.scan().last_append_offset;
        const std::string_view last_append = bytes.substr(append_at, state_.position - append_at);
        RAFT_RETURN_IF_FAILED(state_.file->write_at(append_at, {&last_append, 1}));
        return options_.sync ? state_.file->sync() : IoResult<void>();
    }

    IoResult<void> tend_reserves() {
        bool removed_any = false;
        for (const std::string& name : reader_.reserve_names()) {
            name_ = name;
            state_.reserve_number = std::max(state_.reserve_number, *parse_wal_reserve_name(name));
            const IoResult<bool> usable = examine_reserve();
            RAFT_RETURN_IF_FAILED(usable);
            if (*usable && state_.reserves.size() < options_.reserves_max) {
                state_.reserves.push_back(name);
                continue;
            }
            RAFT_RETURN_IF_FAILED(unless_disk_full(files_.remove(path_of(name))));
            removed_any = true;
        }
        return removed_any ? sync_directory() : IoResult<void>();
    }

    // Whether it has the right size. It hasn't when it is incomplete, or was made with other
    // options.
    IoResult<bool> examine_reserve() {
        IoResult<std::unique_ptr<File>> file =
            files_.open(path_of(name_), FileSystem::OpenMode::read);
        RAFT_RETURN_IF_FAILED(file);
        const IoResult<std::uint64_t> size = (*file)->size();
        RAFT_RETURN_IF_FAILED(size);
        std::string block;
        RAFT_RETURN_IF_FAILED((*file)->read_at(0, wal_segment_header_bytes, block));
        WalSegmentHeader header;
        if (decode_wal_segment_header(block, header) == WalHeaderVerdict::valid) {
            state_.epoch = std::max(state_.epoch, header.epoch);
        }
        return *size == options_.segment_bytes;
    }

    IoResult<void> sync_directory() {
        name_.clear();
        const IoResult<void> synced =
            options_.sync ? files_.sync_directory(directory_) : IoResult<void>();
        // Nothing that was read depends on it: a segment's name is durable before its first append.
        state_.has_unsynced_names = !synced;
        return unless_disk_full(synced);
    }

    FileSystem& files_;
    const std::string& directory_;
    const WalOptions& options_;
    WalState& state_;
    WalReader reader_;
    WalReplay replay_;
    WalFault fault_;
    std::string name_;
};

}  // namespace

bool WalSegmentContent::is_wanted(const std::map<GroupId, Index>& released) const {
    return std::ranges::any_of(last_index, [&](const auto& content) {
        const auto first_needed = released.find(content.first);
        return first_needed == released.end() || content.second >= first_needed->second;
    });
}

std::uint64_t WalState::free_bytes() const {
    if (segments.empty() || ended) {
        return 0;
    }
    const std::uint64_t taken =
        position + wal_record_header_bytes + (has_append ? 0 : head_bytes());
    const std::uint64_t all = segments.back().segment_bytes;
    return taken < all ? all - taken : 0;
}

void WalState::note(const WalRecordHeader& record) {
    switch (record.type) {
        case WalRecordType::hard_state:
            hard_states[record.group] = {.term = record.term, .voted_for = record.index};
            if (record.stamp_ns > 0) {
                next_index.try_emplace(record.group, record.stamp_ns);
            }
            break;
        case WalRecordType::log_start:
            for (WalSegmentContent& segment : segments) {
                segment.last_index.erase(record.group);
            }
            next_index[record.group] = record.index;
            break;
        case WalRecordType::entry: {
            Index& next = next_index[record.group];
            if (record.index < next) {
                // An idle group may never reach the indexes that it has replaced, nor release them.
                for (WalSegmentContent& segment : segments) {
                    if (const auto last = segment.last_index.find(record.group);
                        last != segment.last_index.end()) {
                        last->second = std::min(last->second, record.index - 1);
                    }
                }
            }
            segments.back().last_index[record.group] = record.index;
            next = record.index + 1;
            break;
        }
        case WalRecordType::end_of_segment:
            ended = true;
            break;
    }
}

void WalState::forget(GroupId group) {
    for (WalSegmentContent& segment : segments) {
        segment.last_index.erase(group);
    }
    hard_states.erase(group);
    next_index.erase(group);
}

OldEntries WalState::old_entries(const std::map<GroupId, Index>& released,
                                 std::uint64_t last_purged) const {
    OldEntries old;
    for (std::size_t i = 0; i < segments.size(); ++i) {
        old.log_bytes += segments[i].segment_bytes;
        for (const auto& [group, last] : segments[i].last_index) {
            const auto first_needed = released.find(group);
            if (first_needed != released.end() && last < first_needed->second) {
                continue;
            }
            if (segments[i].number <= last_purged) {
                old.blocking_purge[group] = last;
            }
            if (i < segments.size() / 2) {
                old.last_index[group] = last;
            }
        }
    }
    return old;
}

bool recover_wal(FileSystem& files, const std::string& directory, const WalOptions& options,
                 WalState& state, std::map<GroupId, WalGroupState>& groups,
                 WalOpenFailure& failure) {
    RAFT_ASSERT(options.segment_bytes > wal_segment_header_bytes);
    RAFT_ASSERT(options.segment_bytes % wal_segment_header_bytes == 0);
    RAFT_ASSERT(options.record_bytes_max < std::uint64_t{1} << 31U);
    return Recovery(files, directory, options, state).run(groups, failure);
}

}  // namespace cairn::raft
