// Recovery relies on this order of steps. An append ends with one sync. A new segment takes
//   1. a reserve, made if there is none: zeros, sync, directory sync;
//   2. an end_of_segment record in the old segment, sync;
//   3. the new header in the reserve, sync;
//   4. renaming the reserve to a segment, directory sync.
// Its first append begins with all hard states. The oldest segments are recycled only when the
// newest one has an append, each with its own directory sync, and a recycled file gets a new header
// only after its old name is durably gone.
//
// A full disk can interrupt any step. That leaves what a crash would leave, and settle() repairs it
// before the next step.
#include "raft/disk/wal.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "raft/core/invariant.h"
#include "raft/core/random.h"
#include "raft/disk/wal_batch.h"
#include "raft/disk/wal_format.h"
#include "raft/disk/wal_recovery.h"
#include "raft/disk/wal_scrubber.h"

namespace cairn::raft {
namespace {

namespace errc = boost::system::errc;

constexpr std::size_t zero_fill_piece_bytes = 1U << 20;
constexpr std::uint64_t no_limit = ~std::uint64_t{0};

std::uint64_t in_whole_blocks(std::uint64_t bytes) {
    constexpr std::uint64_t block = wal_segment_header_bytes;
    return (bytes + block - 1) / block * block;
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
          log_(std::move(state)),
          scrubber_(files, directory_, options.sync) {
        if (log_.file != nullptr) {
            bypass_cache(*log_.file);
        }
    }

    void set_disk_short(bool is_short) override { is_disk_short_ = is_short; }
    void set_reusable_bytes(std::uint64_t bytes) override { reusable_bytes_ = bytes; }
    void set_file_bytes_max(std::uint64_t bytes, LogLimit limit) override {
        file_bytes_max_ = bytes;
        limit_ = limit;
    }
    bool failed() const override { return failed_; }
    const std::string& damage() const override { return damage_; }

    WalFigures figures() const override {
        std::uint64_t bytes = 0;
        for (const WalSegmentContent& segment : log_.segments) {
            bytes += segment.segment_bytes;
        }
        return {.segments = log_.segments.size(),
                .file_bytes = bytes + log_.reserves.size() * segment_bytes_,
                .written_bytes = written_bytes_,
                .used_bytes = bytes - log_.free_bytes()};
    }

    LogSpace measure_space() override {
        return {.free_bytes = files_.free_bytes(directory_).value_or(UINT64_MAX),
                .file_bytes = figures().file_bytes + (filling_ ? filled_bytes_ : 0)};
    }

    OldEntries old_entries() const override {
        OldEntries old = log_.old_entries(released_, last_purged_);
        old.finished_purge =
            is_purging() || log_.has_unsynced_names || !damage_.empty() ? 0 : purge_number_;
        return old;
    }

    IoResult<void> append(std::span<const WalAppend> parts) override {
        if (failed_ || !damage_.empty()) {
            return errc::make_error_code(errc::io_error);
        }
        const auto records = collect_records(parts, log_, released_, options_.record_bytes_max);
        if (!records) {
            failed_ = true;
            return records.error();
        }
        // A record must fit a segment of its own even when all groups' hard states precede it.
        for (const WalPendingRecord& record : *records) {
            const std::uint64_t size = wal_record_bytes(record.payload.size());
            if (size > empty_segment_bytes()) {
                make_larger_segments(size);
            }
        }
        return write_batch(*records);
    }

    IoResult<bool> release(GroupId group, Index first_needed, std::size_t segments_max) override {
        if (failed_) {
            return {boost::system::in_place_error, errc::make_error_code(errc::io_error)};
        }
        if (first_needed == release_all) {
            released_.erase(group);
            log_.forget(group);
        } else {
            released_[group] = std::max(released_[group], first_needed);
        }
        return damage_.empty() ? judged(recycle(segments_max)) : true;
    }

    IoResult<bool> prepare_reserve(std::uint64_t bytes_max) override {
        if (failed_) {
            return {boost::system::in_place_error, errc::make_error_code(errc::io_error)};
        }
        const bool is_unwanted = limit_ == LogLimit::soft && log_.reserves.empty() && !filling_ &&
                                 !owes_recycling_ && is_at_limit();
        return damage_.empty() && !is_unwanted ? judged(provide_reserve(bytes_max)) : true;
    }

    IoResult<void> purge(std::uint64_t number, std::uint64_t bytes_max) override {
        return failed_ || !damage_.empty() ? IoResult<void>()
                                           : judged(step_purge(number, bytes_max));
    }

    void check(std::uint64_t bytes_max) override {
        if (!failed_ && damage_.empty()) {
            forget_missing_reserves();
            // Freeing many files at once delays appends. Only a short disk can't wait.
            for (std::size_t left = is_disk_short_ ? SIZE_MAX : 2;
                 left > 0 && log_.reserves.size() > reserves_max() && give_up_reserve(0); --left) {
            }
            if (WalScrubber::Finding damage = scrubber_.step(log_, bytes_max)) {
                damage_ = std::move(*damage);
                static_cast<void>(delete_reserves());  // the repair may need room for snapshots
            }
        }
    }

    IoResult<void> rewrite(std::span<const WalAppend> parts) override {
        if (failed_) {
            return errc::make_error_code(errc::io_error);
        }
        const std::string cause = std::exchange(damage_, {});
        const IoResult<void> rewritten = judged(replace_segments(parts));
        unpublished_.reset();
        if (!rewritten) {
            damage_ = cause.empty() ? directory_ + ": " + rewritten.error().message() : cause;
            log_.file.reset();
            static_cast<void>(delete_reserves());  // snapshots may need the room
        }
        return rewritten;
    }

    // Makes the log ready for appends. Only a new log needs room on the disk for that.
    IoResult<void> start() {
        if (log_.segments.empty()) {
            return roll();
        }
        const IoResult<void> settled = judged(settle());
        return failed_ ? settled : IoResult<void>();
    }

 private:
    // Every error but a full disk or a missing file ends the log's work.
    template <class T>
    IoResult<T> judged(IoResult<T> result) {
        if (is_missing(result.error())) {
            damage_ = directory_ + ": a file of the log is missing";
        } else if (!result && !is_disk_full(result.error())) {
            failed_ = true;
        }
        return result;
    }

    std::string path_of(const std::string& name) const { return directory_ + "/" + name; }

    // Without syncs, the page cache is faster.
    void bypass_cache(File& file) const {
        if (options_.sync) {
            file.write_whole_blocks();
        }
    }
    IoResult<void> sync_file(File& file) { return options_.sync ? file.sync() : IoResult<void>(); }
    IoResult<void> sync_directory() {
        log_.has_unsynced_names = true;
        RAFT_RETURN_IF_FAILED(options_.sync ? files_.sync_directory(directory_) : IoResult<void>());
        log_.has_unsynced_names = false;
        return {};
    }

    // Finishes what a crash or a full disk has interrupted. A failed sync may have lost or kept any
    // part of an append, so that part is erased: it must not reappear within a later append.
    IoResult<void> settle() {
        if (log_.has_unsynced_names) {
            RAFT_RETURN_IF_FAILED(sync_directory());
        }
        // In steps, so that a copy-on-write file system can free the old blocks meanwhile.
        while (log_.remains_end > log_.position) {
            const std::uint64_t from =
                std::max(log_.position,
                         (log_.remains_end - 1) / zero_fill_piece_bytes * zero_fill_piece_bytes);
            RAFT_RETURN_IF_FAILED(write_zeros(*log_.file, from, log_.remains_end - from));
            RAFT_RETURN_IF_FAILED(sync_file(*log_.file));
            log_.remains_end = from;
        }
        return {};
    }

    // ---- room in a segment

    // What a segment needs beside its records.
    std::uint64_t overhead_bytes() const {
        return wal_segment_header_bytes + wal_record_header_bytes + log_.head_bytes();
    }

    std::uint64_t empty_segment_bytes() const {
        const std::uint64_t taken = overhead_bytes();
        return taken < segment_bytes_ ? segment_bytes_ - taken : 0;
    }

    // ---- writing

    IoResult<void> write_batch(std::span<const WalPendingRecord> rest) {
        while (!rest.empty()) {
            const std::size_t count = fitting_records(rest, log_.free_bytes());
            // Not split if the next segment can take all of it.
            const bool rolls =
                count == 0 || (count < rest.size() &&
                               fitting_records(rest, empty_segment_bytes()) == rest.size());
            const IoResult<void> done = judged(rolls ? roll() : write(rest.first(count)));
            if (done) {
                rest = rest.subspan(rolls ? 0 : count);
            } else if (failed_ || !damage_.empty() || !give_up_reserve(rolls ? 1 : 0)) {
                return done;
            }
        }
        return {};
    }

    // One append of all `records`, which fit. Only the first of a segment may have none.
    IoResult<void> write(std::span<const WalPendingRecord> records) {
        RAFT_RETURN_IF_FAILED(settle());
        std::vector<WalPendingRecord> head;
        if (!log_.has_append) {
            head = segment_head(log_, log_.hard_states.size() > 1 || is_purging());
        }
        const std::uint64_t bytes = bytes_of(head) + bytes_of(records);
        log_.remains_end = log_.position + bytes;
        RAFT_RETURN_IF_FAILED(write_records(log_, head, records));
        RAFT_RETURN_IF_FAILED(sync_file(*log_.file));
        log_.position += bytes;
        log_.segments.back().end_offset = log_.position;
        written_bytes_ += bytes;
        ++log_.next_sequence;
        log_.has_append = true;
        for (const WalPendingRecord& record : records) {
            log_.note(record.header);
        }
        return {};
    }

    // ---- segments

    // Starts a new segment.
    IoResult<void> roll() {
        forget_missing_reserves();
        RAFT_RETURN_IF_FAILED(provide_reserve(no_limit));
        if (!log_.segments.empty() && !log_.ended) {
            const WalPendingRecord end{{.type = WalRecordType::end_of_segment}, {}};
            RAFT_RETURN_IF_FAILED(write({&end, 1}));
        }
        const std::uint64_t number =
            log_.segments.empty() ? first_number_ : log_.segments.back().number + 1;
        const WalSegmentHeader header{.cluster_id = options_.cluster_id,
                                      .node_id = options_.node_id,
                                      .number = number,
                                      .epoch = log_.epoch + 1,
                                      .salt = salts_.next(),
                                      .segment_bytes = segment_bytes_,
                                      .append_sequence_base = log_.next_sequence};
        RAFT_ASSERT(!log_.reserves.empty());
        const std::string reserve = path_of(log_.reserves.back());
        IoResult<std::unique_ptr<File>> file =
            files_.open(reserve, FileSystem::OpenMode::read_write);
        RAFT_RETURN_IF_FAILED(file);
        (*file)->drop_cache();  // pages that readers have left would slow down direct writes
        bypass_cache(**file);
        const std::string block = encode_wal_segment_header(header);
        const std::string_view part = block;
        RAFT_RETURN_IF_FAILED((*file)->write_at(0, {&part, 1}));
        RAFT_RETURN_IF_FAILED(sync_file(**file));
        if (unpublished_) {
            unpublished_->emplace_back(reserve, number);
        } else {
            RAFT_RETURN_IF_FAILED(files_.rename(reserve, path_of(wal_segment_name(number))));
        }
        log_.reserves.pop_back();
        log_.segments.push_back({.number = number,
                                 .segment_bytes = header.segment_bytes,
                                 .seed = wal_record_seed(header)});
        log_.file = std::move(*file);
        log_.epoch = header.epoch;
        log_.position = wal_segment_header_bytes;
        log_.remains_end = 0;
        log_.ended = false;
        log_.has_append = false;
        return sync_directory();
    }

    // The new segments keep the names of reserves until all are durable. They are renamed newest
    // first, and their numbers leave a gap after the old ones. So recovery finds entries or a
    // segment missing until the old segments are gone, and never takes a part of the log for all of
    // it.
    IoResult<void> replace_segments(std::span<const WalAppend> parts) {
        RAFT_RETURN_IF_FAILED(files_.create_directories(directory_));
        static_cast<void>(delete_reserves());
        IoResult<std::vector<std::string>> old = files_.list(directory_);
        RAFT_RETURN_IF_FAILED(old);
        std::erase_if(*old, [](const std::string& name) { return !parse_wal_segment_name(name); });
        first_number_ = 2 + std::max(old->empty() ? 0 : *parse_wal_segment_name(old->back()),
                                     log_.segments.empty() ? 0 : log_.segments.back().number);
        WalState empty;
        empty.epoch = log_.epoch;
        empty.reserve_number = log_.reserve_number;
        log_ = std::move(empty);
        owes_recycling_ = false;
        unpublished_.emplace();
        RAFT_RETURN_IF_FAILED(append(parts));
        for (const auto& [path, number] : std::views::reverse(*unpublished_)) {
            RAFT_RETURN_IF_FAILED(files_.rename(path, path_of(wal_segment_name(number))));
            RAFT_RETURN_IF_FAILED(sync_directory());
        }
        for (const std::string& name : *old) {
            RAFT_RETURN_IF_FAILED(files_.remove(path_of(name)));
        }
        return sync_directory();
    }

    // Returns whether no unwanted segment is left.
    IoResult<bool> recycle(std::size_t segments_max) {
        owes_recycling_ = false;
        while (log_.segments.size() > 1 && log_.has_append &&
               !log_.segments.front().is_wanted(released_)) {
            if (segments_max-- == 0) {
                return false;
            }
            const IoResult<void> recycled = recycle_oldest();
            owes_recycling_ = !recycled;
            RAFT_RETURN_IF_FAILED(recycled);
        }
        return true;
    }

    IoResult<void> recycle_oldest() {
        if (log_.has_unsynced_names) {
            RAFT_RETURN_IF_FAILED(sync_directory());
        }
        const WalSegmentContent& oldest = log_.segments.front();
        const std::string path = path_of(wal_segment_name(oldest.number));
        const std::size_t reserves = log_.reserves.size() + (filling_ == nullptr ? 0 : 1);
        const bool keep =
            !is_purging() && oldest.segment_bytes == segment_bytes_ && reserves < reserves_max();
        const std::string reserve = wal_reserve_name(++log_.reserve_number);
        RAFT_RETURN_IF_FAILED(keep ? files_.rename(path, path_of(reserve)) : files_.remove(path));
        if (keep) {
            log_.reserves.push_back(reserve);
        }
        log_.segments.pop_front();
        return sync_directory();
    }

    bool is_purging() const {
        return !log_.segments.empty() && log_.segments.front().number <= last_purged_;
    }

    // A recycled file keeps its old bytes, so the log has to continue in a new one.
    IoResult<void> step_purge(std::uint64_t number, std::uint64_t bytes_max) {
        if (number != purge_number_) {
            RAFT_RETURN_IF_FAILED(delete_reserves());
            purge_number_ = number;
            last_purged_ = log_.segments.back().number;
        }
        if (!is_purging()) {
            return {};
        }
        if (log_.segments.back().number == last_purged_) {
            RAFT_RETURN_IF_FAILED(provide_reserve(bytes_max));
            if (log_.reserves.empty()) {
                return {};
            }
            RAFT_RETURN_IF_FAILED(roll());
        }
        if (!log_.has_append && !log_.hard_states.empty() && log_.free_bytes() > 0) {
            RAFT_RETURN_IF_FAILED(write({}));
        }
        RAFT_RETURN_IF_FAILED(recycle(1));
        return {};
    }

    // ---- reserves

    bool is_at_limit() const { return figures().file_bytes + segment_bytes_ > file_bytes_max_; }

    // On a short disk, snapshots need the space more.
    std::size_t reserves_max() const {
        if (limit_ == LogLimit::soft && figures().file_bytes > file_bytes_max_) {
            return 0;
        }
        if (log_.segments.size() + 2 > file_bytes_max_ / segment_bytes_) {
            return 1;
        }
        return is_disk_short_
                   ? std::min<std::size_t>(options_.reserves_max, 2)
                   : std::max<std::size_t>(options_.reserves_max, reusable_bytes_ / segment_bytes_);
    }

    // An operator who needs room may delete or empty them. That is no damage.
    void forget_missing_reserves() {
        std::erase_if(log_.reserves, [this](const std::string& name) {
            const auto file = files_.open(path_of(name), FileSystem::OpenMode::read);
            if (!file) {
                return is_missing(file.error());
            }
            const IoResult<std::uint64_t> size = (*file)->size();
            return size && *size < segment_bytes_ && files_.remove(path_of(name));
        });
    }

    // Also those that this log doesn't know. The next start handles those that can't be deleted.
    IoResult<void> delete_reserves() {
        filling_.reset();
        filling_name_.clear();
        log_.reserves.clear();
        gave_up_reserve_ = false;
        const IoResult<std::vector<std::string>> names = files_.list(directory_);
        RAFT_RETURN_IF_FAILED(names);
        IoResult<void> result;
        for (const std::string& name : *names) {
            if (const std::optional<std::uint64_t> number = parse_wal_reserve_name(name)) {
                log_.reserve_number = std::max(log_.reserve_number, *number);
                const IoResult<void> removed = files_.remove(path_of(name));
                result = removed ? result : removed;
            }
        }
        return result;
    }

    IoResult<bool> provide_reserve(std::uint64_t bytes_max) {
        if (owes_recycling_) {
            RAFT_RETURN_IF_FAILED(recycle(SIZE_MAX));
        }
        RAFT_RETURN_IF_FAILED(settle());
        const IoResult<bool> ready = fill_reserve(bytes_max);
        if (!ready) {
            drop_half_filled();
        }
        return ready;
    }

    IoResult<bool> fill_reserve(std::uint64_t bytes_max) {
        if (!log_.reserves.empty()) {
            return true;
        }
        if (filling_ == nullptr) {
            drop_half_filled();
            const std::optional<std::uint64_t> room = files_.free_bytes(directory_);
            // A new reserve must not take back the room that appends got from the last one.
            // Nor may it take the last bytes, which the snapshot after a deletion needs.
            const std::uint64_t left_bytes = gave_up_reserve_ ? segment_bytes_
                                             : is_disk_short_ ? segment_bytes_ / 64
                                                              : 0;
            const bool fits = !room || *room >= segment_bytes_ + left_bytes;
            const bool is_allowed = unpublished_ || limit_ == LogLimit::soft || !is_at_limit();
            if (!fits || !is_allowed || !filling_name_.empty()) {
                return {boost::system::in_place_error,
                        errc::make_error_code(errc::no_space_on_device)};
            }
            const std::string name = wal_reserve_name(++log_.reserve_number);
            IoResult<std::unique_ptr<File>> file =
                files_.open(path_of(name), FileSystem::OpenMode::create_new);
            RAFT_RETURN_IF_FAILED(file);
            filling_ = std::move(*file);
            filling_name_ = name;
            bypass_cache(*filling_);
            filled_bytes_ = 0;
        }
        const std::uint64_t left = segment_bytes_ - filled_bytes_;
        // In whole blocks: padding must not make an incomplete reserve look complete.
        const std::uint64_t stop = filled_bytes_ + in_whole_blocks(std::min(left, bytes_max));
        RAFT_RETURN_IF_FAILED(write_zeros(*filling_, filled_bytes_, stop - filled_bytes_));
        filled_bytes_ = stop;
        RAFT_RETURN_IF_FAILED(sync_file(*filling_));
        if (filled_bytes_ < segment_bytes_) {
            return false;
        }
        RAFT_RETURN_IF_FAILED(sync_directory());
        filling_.reset();
        log_.reserves.push_back(std::exchange(filling_name_, {}));
        gave_up_reserve_ = false;
        return true;
    }

    // Frees the space of a half-filled reserve. Returns whether there was one and it is gone. On a
    // full disk even that can fail; it is tried again before the next reserve is begun.
    bool drop_half_filled() {
        filling_.reset();
        if (filling_name_.empty() || is_disk_full(files_.remove(path_of(filling_name_)).error())) {
            return false;
        }
        filling_name_.clear();
        return true;
    }

    // A copy-on-write file system needs room even to overwrite a segment. Frees that of one
    // reserve, if there are more than `kept`, and returns whether it did.
    bool give_up_reserve(std::size_t kept) {
        if (!drop_half_filled()) {
            if (log_.reserves.size() <= kept || !files_.remove(path_of(log_.reserves.back()))) {
                return false;
            }
            log_.reserves.pop_back();
        }
        gave_up_reserve_ = true;
        return true;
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
    bool is_disk_short_ = false;
    std::uint64_t reusable_bytes_ = 0;
    std::uint64_t file_bytes_max_ = no_limit;
    LogLimit limit_ = LogLimit::soft;

    Random salts_;
    WalState log_;
    WalScrubber scrubber_;
    std::string damage_;
    std::uint64_t first_number_ = 1;  // of the next segment, while there is none
    // During a rewrite: the paths of the new segments, and their numbers.
    std::optional<std::vector<std::pair<std::string, std::uint64_t>>> unpublished_;
    std::uint64_t written_bytes_ = 0;

    std::unique_ptr<File> filling_;  // a reserve that isn't ready yet
    std::string filling_name_;       // empty: there is no such file
    std::uint64_t filled_bytes_ = 0;
    bool gave_up_reserve_ = false;  // and no new one was made since

    std::map<GroupId, Index> released_;  // first index that is still needed
    bool owes_recycling_ = false;        // a full disk interrupted it
    std::uint64_t purge_number_ = 0;
    std::uint64_t last_purged_ = 0;  // segments up to this number are deleted, not recycled
};

}  // namespace

std::unique_ptr<Wal> Wal::open(FileSystem& files, const std::string& directory,
                               const WalOptions& options,
                               std::map<GroupId, WalGroupState>& recovered,
                               WalOpenFailure& failure) {
    recovered.clear();
    WalState state;
    std::map<GroupId, WalGroupState> groups;
    if (!recover_wal(files, directory, options, state, groups, failure)) {
        return nullptr;
    }
    const bool is_new = state.segments.empty();
    auto wal = std::make_unique<WalImpl>(files, directory, options, std::move(state));
    if (const IoResult<void> started = wal->start(); !started) {
        const char* const what =
            is_new ? ": can't create the first segment: " : ": can't repair the end of the log: ";
        failure = {.error = WalOpenError::io,
                   .detail = directory + what + started.error().message()};
        return nullptr;
    }
    recovered = std::move(groups);
    return wal;
}

}  // namespace cairn::raft
