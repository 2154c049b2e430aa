#include "raft/disk/wal_recovery.h"

#include <algorithm>
#include <utility>

#include "raft/disk/wal_reader.h"

namespace cairn::raft {
namespace {

class Recovery {
 public:
    Recovery(FileSystem& files, const std::string& directory, const WalOptions& options,
             WalState& state)
        : files_(files),
          directory_(directory),
          options_(options),
          state_(state),
          reader_(files, directory, WalOwner{options.cluster_id, options.node_id}) {}

    bool run(std::map<GroupId, WalGroupState>& groups, WalOpenFailure& failure) {
        if (const IoResult<void> made = files_.create_directories(directory_); !made) {
            fault_ = {.what = made.error().message()};
        } else if (read()) {
            if (const IoResult<void> repaired = repair(); !repaired) {
                fault_ = {.name = name_, .what = repaired.error().message()};
            }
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

    // On failure it sets fault_.
    bool read() {
        WalReader::Step step = reader_.open() ? reader_.next() : WalReader::Step::fault;
        for (; step == WalReader::Step::segment; step = reader_.next()) {
            if (!take_segment()) {
                return false;
            }
        }
        if (step == WalReader::Step::fault) {
            fault_ = reader_.fault();
        }
        return step == WalReader::Step::end;
    }

    bool take_segment() {
        const WalSegmentHeader& header = reader_.header();
        const WalSegmentScan& scan = reader_.scan();
        state_.segments.push_back({.number = header.number, .segment_bytes = header.segment_bytes});
        for (const WalRecord& record : scan.records) {
            const std::string wrong = replay_.apply(record);
            if (!wrong.empty()) {
                fault_ = {.error = WalOpenError::corruption, .name = reader_.name(), .what = wrong};
                return false;
            }
            state_.note(record.header);
        }
        state_.seed = wal_record_seed(header);
        state_.position = scan.end_offset;
        state_.ended = scan.ended;
        state_.next_sequence = scan.next_sequence;
        state_.has_append = scan.end_offset > wal_segment_header_bytes;
        state_.epoch = header.epoch;
        return true;
    }

    // On failure name_ is the file concerned, or empty: the directory.
    IoResult<void> repair() {
        if (!state_.segments.empty()) {
            RAFT_RETURN_IF_FAILED(repair_tail());
        }
        RAFT_RETURN_IF_FAILED(sync_directory());
        return tend_reserves();
    }

    // The reader still has the newest segment.
    IoResult<void> repair_tail() {
        name_ = wal_segment_name(state_.segments.back().number);
        IoResult<std::unique_ptr<File>> file =
            files_.open(path_of(name_), FileSystem::OpenMode::read_write);
        RAFT_RETURN_IF_FAILED(file);
        state_.file = std::move(*file);
        // The last append may have been read from the page cache without ever having reached the
        // disk; after a failed sync the cache even considers it clean. It counts from now on, so it
        // is written again.
        const std::string_view bytes = reader_.bytes();
        const std::uint64_t append_at = reader_.scan().last_append_offset;
        const std::string_view last_append = bytes.substr(append_at, state_.position - append_at);
        RAFT_RETURN_IF_FAILED(state_.file->write_at(append_at, {&last_append, 1}));
        constexpr std::size_t piece_bytes = 64U << 10;
        const std::string zeros(piece_bytes, '\0');
        for (std::size_t at = state_.position; at < bytes.size() && !state_.ended;
             at += piece_bytes) {
            const std::string_view piece = bytes.substr(at, piece_bytes);
            const std::string_view blank(zeros.data(), piece.size());
            if (piece == blank) {
                continue;
            }
            RAFT_RETURN_IF_FAILED(state_.file->write_at(at, {&blank, 1}));
        }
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
            RAFT_RETURN_IF_FAILED(files_.remove(path_of(name)));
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
        return options_.sync ? files_.sync_directory(directory_) : IoResult<void>();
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

void WalState::note(const WalRecordHeader& record) {
    switch (record.type) {
        case WalRecordType::hard_state:
            hard_states[record.group] = {.term = record.term, .voted_for = record.index};
            break;
        case WalRecordType::log_start:
            for (WalSegmentContent& segment : segments) {
                segment.last_index.erase(record.group);
            }
            next_index[record.group] = record.index;
            break;
        case WalRecordType::entry: {
            Index& last = segments.back().last_index[record.group];
            last = std::max(last, record.index);
            next_index[record.group] = record.index + 1;
            break;
        }
        case WalRecordType::end_of_segment:
            ended = true;
            break;
    }
}

bool recover_wal(FileSystem& files, const std::string& directory, const WalOptions& options,
                 WalState& state, std::map<GroupId, WalGroupState>& groups,
                 WalOpenFailure& failure) {
    return Recovery(files, directory, options, state).run(groups, failure);
}

}  // namespace cairn::raft
