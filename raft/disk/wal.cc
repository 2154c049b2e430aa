// Recovery relies on this order of steps. An append is one write and one sync. A new segment takes
//   1. a reserve, made if there is none: zeros, sync, directory sync;
//   2. an end_of_segment record in the old segment, sync;
//   3. the new header in the reserve, sync;
//   4. renaming the reserve to a segment, directory sync.
// Its first append begins with all hard states. The oldest segments are recycled only when the
// newest one has an append, each with its own directory sync, and a recycled file gets a new header
// only after its old name is durably gone.
#include "raft/disk/wal.h"

#include <algorithm>
#include <utility>

#include "raft/core/random.h"
#include "raft/disk/wal_format.h"
#include "raft/disk/wal_recovery.h"

namespace cairn::raft {
namespace {

namespace errc = boost::system::errc;

// Smaller payloads are copied next to their headers, which costs less than a separate part of the
// write.
constexpr std::size_t copied_payload_bytes_max = 512;
constexpr std::size_t zero_fill_piece_bytes = 1U << 20;
constexpr std::uint64_t no_limit = ~std::uint64_t{0};

struct PendingRecord {
    WalRecordHeader header;
    std::string_view payload;
};

WalRecordHeader hard_state_record(GroupId group, const HardState& state) {
    return {.type = WalRecordType::hard_state,
            .group = group,
            .term = state.term,
            .index = state.voted_for};
}

std::uint64_t in_whole_blocks(std::uint64_t bytes) {
    constexpr std::uint64_t block = wal_segment_header_bytes;
    return (bytes + block - 1) / block * block;
}

std::string check_options(const WalOptions& options) {
    if (options.segment_bytes <= wal_segment_header_bytes) {
        return "segment_bytes must be more than " + std::to_string(wal_segment_header_bytes);
    }
    if (options.segment_bytes % wal_segment_header_bytes != 0) {
        return "segment_bytes must be a multiple of " + std::to_string(wal_segment_header_bytes);
    }
    if (options.record_bytes_max >= std::uint64_t{1} << 31) {
        return "record_bytes_max must be less than 2 GiB";
    }
    return {};
}

class WalImpl final : public Wal {
 public:
    // Every segment gets a salt of its own.
    WalImpl(FileSystem& files, std::string directory, const WalOptions& options, WalState state)
        : files_(files),
          directory_(std::move(directory)),
          options_(options),
          segment_bytes_(options.segment_bytes),
          salts_(options.salt + state.epoch),
          log_(std::move(state)) {
        if (log_.file != nullptr) {
            bypass_cache(*log_.file);
        }
    }

    bool failed() const override { return failed_; }

    WalFigures figures() const override {
        std::uint64_t file_bytes = log_.reserves.size() * segment_bytes_;
        for (const WalSegmentContent& segment : log_.segments) {
            file_bytes += segment.segment_bytes;
        }
        return {.segments = log_.segments.size(),
                .file_bytes = file_bytes,
                .written_bytes = written_bytes_};
    }

    IoResult<void> append(std::span<const WalAppend> parts) override {
        if (failed_) {
            return errc::make_error_code(errc::io_error);
        }
        if (const IoResult<void> collected = collect(parts); !collected) {
            failed_ = true;
            return collected;
        }
        std::span<const PendingRecord> rest = pending_;
        while (!rest.empty()) {
            const std::size_t count = fitting_records(rest, free_bytes());
            // Not split if the next segment can take all of it.
            const bool roll_first =
                count == 0 || (count < rest.size() &&
                               fitting_records(rest, empty_segment_bytes()) == rest.size());
            if (roll_first) {
                RAFT_RETURN_IF_FAILED(roll());
                continue;
            }
            if (const IoResult<void> written = write(rest.first(count)); !written) {
                failed_ = true;
                return written;
            }
            rest = rest.subspan(count);
        }
        return {};
    }

    IoResult<bool> release(GroupId group, Index first_needed, std::size_t segments_max) override {
        if (failed_) {
            return {boost::system::in_place_error, errc::make_error_code(errc::io_error)};
        }
        Index& released = released_[group];
        released = std::max(released, first_needed);
        while (log_.segments.size() > 1 && log_.has_append && !is_wanted(log_.segments.front())) {
            if (segments_max-- == 0) {
                return false;
            }
            const IoResult<void> recycled = recycle_oldest();
            failed_ = !recycled;
            RAFT_RETURN_IF_FAILED(recycled);
        }
        return true;
    }

    IoResult<bool> prepare_reserve(std::uint64_t bytes_max) override {
        if (failed_) {
            return {boost::system::in_place_error, errc::make_error_code(errc::io_error)};
        }
        const IoResult<bool> ready = fill_reserve(bytes_max);
        if (!ready) {
            failed_ = !is_disk_full(ready.error());
            drop_half_filled();
        }
        return ready;
    }

    // Starts a new segment. A full disk changes nothing.
    IoResult<void> roll() {
        RAFT_RETURN_IF_FAILED(prepare_reserve(no_limit));
        const IoResult<void> started = start_segment();
        failed_ = !started;
        return started;
    }

 private:
    std::string path_of(const std::string& name) const { return directory_ + "/" + name; }

    // Without syncs, the page cache is faster.
    void bypass_cache(File& file) const {
        if (options_.sync) {
            file.write_whole_blocks();
        }
    }
    IoResult<void> sync_file(File& file) { return options_.sync ? file.sync() : IoResult<void>(); }
    IoResult<void> sync_directory() {
        return options_.sync ? files_.sync_directory(directory_) : IoResult<void>();
    }

    // ---- what to write

    // Makes records of the parts, in pending_.
    IoResult<void> collect(std::span<const WalAppend> parts) {
        pending_.clear();
        planned_next_index_ = log_.next_index;
        for (const WalAppend& part : parts) {
            if (part.hard_state) {
                pending_.push_back({hard_state_record(part.group, *part.hard_state), {}});
            }
            if (part.log_start) {
                collect_log_start(part.group, *part.log_start);
            }
            for (const Entry& entry : part.entries) {
                RAFT_RETURN_IF_FAILED(collect_entry(part.group, entry));
            }
        }
        // A record must fit a segment of its own even when all groups' hard states precede it.
        for (const PendingRecord& record : pending_) {
            const std::uint64_t size = wal_record_bytes(record.payload.size());
            if (size > empty_segment_bytes()) {
                make_larger_segments(size);
            }
        }
        return {};
    }

    void collect_log_start(GroupId group, Index index) {
        pending_.push_back(
            {{.type = WalRecordType::log_start, .group = group, .index = index}, {}});
        planned_next_index_[group] = index;
    }

    IoResult<void> collect_entry(GroupId group, const Entry& entry) {
        if (entry.index == 0) {
            return errc::make_error_code(errc::invalid_argument);
        }
        if (entry.payload.size() > options_.record_bytes_max) {
            return errc::make_error_code(errc::message_size);
        }
        const auto next = planned_next_index_.find(group);
        if (next != planned_next_index_.end() && entry.index > next->second) {
            const auto released = released_.find(group);
            if (released == released_.end() || entry.index > released->second) {
                return errc::make_error_code(errc::invalid_argument);
            }
            collect_log_start(group, entry.index);
        }
        pending_.push_back({{.payload_crc = wal_payload_crc(entry.payload.view()),
                             .payload_bytes = static_cast<std::uint32_t>(entry.payload.size()),
                             .type = WalRecordType::entry,
                             .kind = entry.kind,
                             .group = group,
                             .term = entry.term,
                             .index = entry.index,
                             .stamp_ns = entry.stamp_ns},
                            entry.payload.view()});
        planned_next_index_[group] = entry.index + 1;
        return {};
    }

    // How many of the records, from the first on, `bytes` hold.
    static std::size_t fitting_records(std::span<const PendingRecord> records,
                                       std::uint64_t bytes) {
        std::size_t count = 0;
        for (const PendingRecord& record : records) {
            const std::uint64_t size = wal_record_bytes(record.payload.size());
            if (size > bytes) {
                break;
            }
            bytes -= size;
            ++count;
        }
        return count;
    }

    std::uint64_t head_bytes() const { return log_.hard_states.size() * wal_record_header_bytes; }

    // For records, in the current segment; room for end_of_segment always stays.
    std::uint64_t free_bytes() const {
        if (log_.segments.empty() || log_.ended) {
            return 0;
        }
        const std::uint64_t taken =
            log_.position + wal_record_header_bytes + (log_.has_append ? 0 : head_bytes());
        const std::uint64_t all = log_.segments.back().segment_bytes;
        return taken < all ? all - taken : 0;
    }

    // What a segment needs beside its records.
    std::uint64_t overhead_bytes() const {
        return wal_segment_header_bytes + wal_record_header_bytes + head_bytes();
    }

    std::uint64_t empty_segment_bytes() const {
        const std::uint64_t taken = overhead_bytes();
        return taken < segment_bytes_ ? segment_bytes_ - taken : 0;
    }

    // ---- writing

    // One append of all `records`, which fit.
    IoResult<void> write(std::span<const PendingRecord> records) {
        append_.clear();
        if (!log_.has_append) {
            for (const auto& [group, state] : log_.hard_states) {
                append_.push_back({hard_state_record(group, state), {}});
            }
        }
        append_.insert(append_.end(), records.begin(), records.end());
        append_.back().header.last_of_append = true;
        arrange();
        RAFT_RETURN_IF_FAILED(log_.file->write_at(log_.position, parts_));
        RAFT_RETURN_IF_FAILED(sync_file(*log_.file));
        for (const std::string_view part : parts_) {
            log_.position += part.size();
            written_bytes_ += part.size();
        }
        ++log_.next_sequence;
        log_.has_append = true;
        for (const PendingRecord& record : records) {
            log_.note(record.header);
        }
        return {};
    }

    // Makes parts_ of append_: one block of headers, padding and small payloads, interrupted by
    // references to large payloads.
    void arrange() {
        std::size_t block_bytes = 0;
        for (const PendingRecord& record : append_) {
            const std::size_t bytes = record.payload.size();
            block_bytes += wal_record_bytes(bytes) - (bytes > copied_payload_bytes_max ? bytes : 0);
        }
        block_.assign(block_bytes, '\0');
        parts_.clear();
        std::uint64_t offset = log_.position;
        std::size_t filled = 0;
        std::size_t run_start = 0;
        for (PendingRecord& record : append_) {
            record.header.append_sequence = log_.next_sequence;
            encode_wal_record_header(record.header, log_.seed, offset, block_.data() + filled);
            filled += wal_record_header_bytes;
            const std::string_view payload = record.payload;
            if (payload.size() > copied_payload_bytes_max) {
                parts_.push_back(std::string_view(block_).substr(run_start, filled - run_start));
                parts_.push_back(payload);
                run_start = filled;
            } else {
                filled += payload.copy(block_.data() + filled, payload.size());
            }
            filled += wal_padding_bytes(payload.size());
            offset += wal_record_bytes(payload.size());
        }
        if (filled > run_start) {
            parts_.push_back(std::string_view(block_).substr(run_start, filled - run_start));
        }
    }

    // ---- segments

    // Steps 2 to 4 of a roll; there is a reserve.
    IoResult<void> start_segment() {
        if (!log_.segments.empty() && !log_.ended) {
            const PendingRecord end{{.type = WalRecordType::end_of_segment}, {}};
            RAFT_RETURN_IF_FAILED(write({&end, 1}));
        }
        const std::uint64_t number = log_.segments.empty() ? 1 : log_.segments.back().number + 1;
        const WalSegmentHeader header{.cluster_id = options_.cluster_id,
                                      .node_id = options_.node_id,
                                      .number = number,
                                      .epoch = log_.epoch + 1,
                                      .salt = salts_.next(),
                                      .segment_bytes = segment_bytes_,
                                      .append_sequence_base = log_.next_sequence};
        const std::string reserve = path_of(log_.reserves.back());
        IoResult<std::unique_ptr<File>> file =
            files_.open(reserve, FileSystem::OpenMode::read_write);
        RAFT_RETURN_IF_FAILED(file);
        bypass_cache(**file);
        const std::string block = encode_wal_segment_header(header);
        const std::string_view part = block;
        RAFT_RETURN_IF_FAILED((*file)->write_at(0, {&part, 1}));
        RAFT_RETURN_IF_FAILED(sync_file(**file));
        RAFT_RETURN_IF_FAILED(files_.rename(reserve, path_of(wal_segment_name(number))));
        RAFT_RETURN_IF_FAILED(sync_directory());
        log_.reserves.pop_back();
        log_.segments.push_back({.number = number, .segment_bytes = header.segment_bytes});
        log_.file = std::move(*file);
        log_.seed = wal_record_seed(header);
        log_.epoch = header.epoch;
        log_.position = wal_segment_header_bytes;
        log_.ended = false;
        log_.has_append = false;
        return {};
    }

    bool is_wanted(const WalSegmentContent& segment) const {
        return std::any_of(
            segment.last_index.begin(), segment.last_index.end(), [&](const auto& content) {
                const auto released = released_.find(content.first);
                return released == released_.end() || content.second >= released->second;
            });
    }

    IoResult<void> recycle_oldest() {
        const WalSegmentContent& oldest = log_.segments.front();
        const std::string path = path_of(wal_segment_name(oldest.number));
        const std::size_t reserves = log_.reserves.size() + (filling_ == nullptr ? 0 : 1);
        const bool keep =
            oldest.segment_bytes == segment_bytes_ && reserves < options_.reserves_max;
        const std::string reserve = wal_reserve_name(++log_.reserve_number);
        RAFT_RETURN_IF_FAILED(keep ? files_.rename(path, path_of(reserve)) : files_.remove(path));
        RAFT_RETURN_IF_FAILED(sync_directory());
        if (keep) {
            log_.reserves.push_back(reserve);
        }
        log_.segments.pop_front();
        return {};
    }

    // ---- reserves

    IoResult<bool> fill_reserve(std::uint64_t bytes_max) {
        if (!log_.reserves.empty()) {
            return true;
        }
        if (filling_ == nullptr) {
            const std::optional<std::uint64_t> room = files_.free_bytes(directory_);
            if (room && *room < segment_bytes_) {
                return {boost::system::in_place_error,
                        errc::make_error_code(errc::no_space_on_device)};
            }
            filling_name_ = wal_reserve_name(++log_.reserve_number);
            IoResult<std::unique_ptr<File>> file =
                files_.open(path_of(filling_name_), FileSystem::OpenMode::create_new);
            RAFT_RETURN_IF_FAILED(file);
            filling_ = std::move(*file);
            bypass_cache(*filling_);
            filled_bytes_ = 0;
        }
        const std::string zeros(zero_fill_piece_bytes, '\0');
        const std::uint64_t left = segment_bytes_ - filled_bytes_;
        // In whole blocks: padding must not make an incomplete reserve look complete.
        const std::uint64_t stop = filled_bytes_ + in_whole_blocks(std::min(left, bytes_max));
        while (filled_bytes_ < stop) {
            const std::string_view piece =
                std::string_view(zeros).substr(0, static_cast<std::size_t>(std::min<std::uint64_t>(
                                                      zeros.size(), stop - filled_bytes_)));
            RAFT_RETURN_IF_FAILED(filling_->write_at(filled_bytes_, {&piece, 1}));
            filled_bytes_ += piece.size();
        }
        RAFT_RETURN_IF_FAILED(sync_file(*filling_));
        if (filled_bytes_ < segment_bytes_) {
            return false;
        }
        RAFT_RETURN_IF_FAILED(sync_directory());
        filling_.reset();
        log_.reserves.push_back(filling_name_);
        return true;
    }

    // Frees the space of a half-filled reserve. If that fails, the next start removes the file.
    void drop_half_filled() {
        if (filling_ != nullptr) {
            filling_.reset();
            static_cast<void>(files_.remove(path_of(filling_name_)));
        }
    }

    // For a record of `record_bytes`, until the log is opened again. Existing reserves are too
    // small; the next start removes those that can't be removed now.
    void make_larger_segments(std::uint64_t record_bytes) {
        segment_bytes_ = in_whole_blocks(overhead_bytes() + record_bytes);
        drop_half_filled();
        for (const std::string& reserve : log_.reserves) {
            static_cast<void>(files_.remove(path_of(reserve)));
        }
        log_.reserves.clear();
    }

    FileSystem& files_;
    const std::string directory_;
    const WalOptions options_;
    std::uint64_t segment_bytes_;  // of the next segments, and of the reserves
    bool failed_ = false;

    Random salts_;
    WalState log_;
    std::uint64_t written_bytes_ = 0;

    std::unique_ptr<File> filling_;  // a reserve that isn't ready yet
    std::string filling_name_;
    std::uint64_t filled_bytes_ = 0;

    std::map<GroupId, Index> released_;  // first index that is still needed

    // For the current append; members, to keep their memory.
    std::map<GroupId, Index> planned_next_index_;
    std::vector<PendingRecord> pending_;
    std::vector<PendingRecord> append_;
    std::string block_;
    std::vector<std::string_view> parts_;
};

}  // namespace

std::unique_ptr<Wal> Wal::open(FileSystem& files, const std::string& directory,
                               const WalOptions& options,
                               std::map<GroupId, WalGroupState>& recovered,
                               WalOpenFailure& failure) {
    recovered.clear();
    if (const std::string wrong = check_options(options); !wrong.empty()) {
        failure = {.error = WalOpenError::io, .detail = directory + ": " + wrong};
        return nullptr;
    }
    WalState state;
    std::map<GroupId, WalGroupState> groups;
    if (!recover_wal(files, directory, options, state, groups, failure)) {
        return nullptr;
    }
    const bool is_new = state.segments.empty();
    auto wal = std::make_unique<WalImpl>(files, directory, options, std::move(state));
    if (is_new) {
        if (const IoResult<void> rolled = wal->roll(); !rolled) {
            failure = {.error = WalOpenError::io,
                       .detail = directory +
                                 ": can't create the first segment: " + rolled.error().message()};
            return nullptr;
        }
    }
    recovered = std::move(groups);
    return wal;
}

}  // namespace cairn::raft
