// The history on disk: a directory of files (change_file.h), the newest of which is being written.
//
// Only the files that lead up to the present without a hole are used; older ones wait for the hole
// to be filled from another node. The newest file is sealed before each snapshot. So a start needs
// no recovery: the log brings all later changes again, and the archive writes those that it lacks.
//
// A large value is stored once: the record that ends it refers to the one that wrote it. So the
// first files after a hole or a deletion may lack some ended values; see oldest_complete().
//
// A file that can't be written, is damaged, or can't be opened at the start makes a hole, with a
// warning in the log. A read error deletes a file only if it proves damage.
// For one thread at a time. It blocks, and is told the time. No file stays open between calls.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/history/digest_writer.h"
#include "server/history/file_span.h"
#include "server/history/file_writer.h"
#include "server/history/orphan_files.h"
#include "server/history/read_cache.h"
#include "server/history/timeline.h"

namespace cairn::history {

struct ArchiveOptions {
    // Older changes are *old*: they are kept only in spare space, and their loss is no problem.
    static constexpr std::int64_t old_ns = std::int64_t{86'400} * 1'000'000'000;

    // How far the history reaches back if the disk isn't too small.
    std::int64_t recent_ns() const { return std::min(keep_ns, old_ns); }
    // Changes up to this age stay readable for long enough that a client can come back for them.
    std::int64_t lasting_ns() const;

    FileOptions file;
    std::int64_t keep_ns = 0;  // 0: nothing is kept
    // Clients get no older change, whether it is in a file or in memory. 0: there is no limit.
    std::int64_t readable_ns = 0;
    std::uint64_t bytes_max = UINT64_MAX;
    // Copies of the options share the cache, so their archives must be on one thread.
    std::shared_ptr<ReadCache> cache = std::make_shared<ReadCache>();
    std::size_t cache_bytes_max = std::size_t{16} << 20;
};

// Everything that was applied between two places.
struct Applied {
    fsm::TimedCursor after;
    fsm::TimedCursor last;
    std::vector<std::shared_ptr<const std::vector<fsm::Event>>> events = {};
    std::string side_effects = {};  // records
    Timeline timeline = {};         // the clock steps among them
    bool seals = false;             // makes it durable
};

// What the node grants to the history of each store.
struct Allowance {
    std::uint64_t disk_bytes = UINT64_MAX;
    std::uint64_t index_bytes = UINT64_MAX;  // in memory
    // Whether the archive may copy changes back from other nodes after it deleted them to free
    // space. The node sets it only with much free space, or the copies would be deleted again.
    bool may_refill = false;
    std::uint64_t old_bytes = UINT64_MAX;  // the part of `disk_bytes` for old changes
    bool may_copy_old = true;              // from other nodes
};

// What decides how much is kept, besides the options.
struct Retention {
    std::int64_t utc_ns = 0;      // the present, by the clock that stamped the last entry
    fsm::Index erased_index = 0;  // nothing up to this entry may stay
    Allowance allowance = {};
    // Only from cluster version 26 on, because the last release wouldn't erase a digest's names.
    bool may_digest = false;
};

struct ArchiveStatus {
    fsm::TimedCursor oldest;  // from here on it has all records
    // These two are as of the last expire().
    fsm::TimedCursor oldest_readable = {};
    fsm::Index expiring_index = 0;  // the last entry that is older than lasting_ns()
    // It would take the changes from here up to `oldest`.
    std::optional<fsm::Cursor> missing_after = {};
    std::uint64_t bytes = 0;
    std::uint64_t old_bytes = 0;       // of the files that have only old changes
    std::uint64_t index_bytes = 0;     // in memory; sealing the newest file frees them
    std::uint64_t refused_writes = 0;  // counts those that found the disk full
    bool has_work = false;             // for retain(): an erasure that has failed, or a digest
    // How far it reaches back, if a lack of space has made that less than half of recent_ns().
    std::optional<std::int64_t> short_ns = {};
    Timeline timeline = {};
};

// What a copy of a file does with the records that omit their ended values.
struct Restoring {
    // Those after this place get their values back if the source isn't after it.
    fsm::Cursor place = {0};
    // Sources up to this entry were deleted earlier, so their lack is no damage.
    fsm::Index lost_index = 0;
};

class Archive {
 public:
    // A file, sealed or not. Valid until the next change.
    using Span = FileSpan;

    explicit Archive(ArchiveOptions options);

    // Call this first, with the snapshot that the node starts with. Files with later changes stay
    // on the disk, and append() uses them instead of writing those changes again.
    void open(const fsm::TimedCursor& state);
    // Deletes the later changes that open() has kept. Call this before reading, and before
    // appending entries that an earlier run may not have applied.
    void truncate(const fsm::TimedCursor& state);
    // If it doesn't follow the last one, there is a hole before it.
    void append(const Applied& applied);
    void retain(const Retention& retention);
    // Hides the changes that are too old for clients at this time. Call this before reading.
    void expire(std::int64_t utc_ns);
    // Adds another node's records, which are still to be checked, to the hole that ends at `until`.
    // Returns false if it can't use them.
    bool fill(const server::v1::HistoryPart& part, const fsm::Cursor& until);
    ArchiveStatus status() const;
    // Grows while it works. For any thread.
    std::uint64_t progress() const { return progress_.load(std::memory_order_relaxed); }

    // ---- reading
    const fsm::TimedCursor& end() const { return newest_->end(); }
    fsm::TimedCursor oldest() const;
    // From here on, it also has the sources of the records.
    fsm::TimedCursor oldest_complete() const { return complete_from(oldest()); }
    // Clients must get no change up to this place.
    const fsm::Cursor& expired() const { return expired_.last.place; }
    // The later one of oldest_complete() and expired().
    fsm::TimedCursor oldest_readable() const;
    // The file with the records right after or before a place, also beyond a hole.
    std::optional<Span> span_after(const fsm::Cursor& place) const;
    std::optional<Span> span_before(const fsm::Cursor& place) const;
    // Likewise the digest of that file, if it has one.
    std::optional<Span> digest_after(const fsm::Cursor& place) const;
    std::optional<Span> digest_before(const fsm::Cursor& place) const;
    // Calls `use` with the file. If that fails, the file is gone if it was damaged. `use` may read
    // earlier files.
    IoResult<void> read(const Span& span,
                        const std::function<IoResult<void>(ChangeFile&, RecordIndex&)>& use);

 private:
    using Writer = std::unique_ptr<FileWriter>;
    // Where the records that have reached some age end.
    struct AgeBoundary {
        fsm::TimedCursor last = {{0}};
        std::optional<fsm::TimedCursor> next;  // the record after it, if that is known
    };

    // The files in which the records of the newest one may have their sources.
    struct Sources {
        std::uint64_t file_id = 0;  // of the newest file when they were chosen
        fsm::Cursor after = {};
        std::int64_t chosen_ns = 0;
    };

    std::string path_of(const Span& span) const;
    IoResult<void> open_sealed(const Span& span, ReadCache::File& cached) const;
    void adopt(const std::string& name);
    // Returns whether the changes up to `place` need no writing. It adopts the kept files that
    // begin before `place`.
    bool reuse_until(const fsm::Cursor& place);
    IoResult<void> write(const Applied& applied);
    // Seals the file if it is full or old, so that `record` begins the next one.
    IoResult<void> make_room(Writer& writer, const Record& record);
    // A new file begins at its end, also after an error.
    IoResult<void> seal(Writer& writer);
    void begin_newest(const fsm::TimedCursor& after);
    void insert(const Span& span);
    void remove(const Span& span);
    // Stops using the file, but leaves it on the disk.
    void unlist(const Span& span);
    void remove_unreadable_before(const fsm::Cursor& place);
    void add_clock_steps(const ChangeFile& file);
    std::int64_t age_ns(const fsm::TimedCursor& place) const;
    void advance(AgeBoundary& boundary, std::int64_t age_ns_max, std::int64_t utc_ns);
    // Keeps only the records of this file between two places.
    void cut(const Span& span, const fsm::Cursor& after, const fsm::TimedCursor& last,
             const Restoring& restoring);
    void erase_until(const fsm::Cursor& place);
    // The later changes stay readable, unless the disk lacks the space for their ended values.
    void erase_files_until(fsm::Cursor place);
    // Returns the first place from `place` on at which the files can be made independent of the
    // earlier ones within the allowance.
    fsm::Cursor affordable_start(const fsm::Cursor& place) const;
    // Before a much lower limit deletes the sources of most records, this restores the newest ones.
    void save_newest();
    // Deletes the oldest changes until the rest fits into the allowance.
    void give_way();
    // Deletes at least the first `bytes` of the oldest file.
    void cut_oldest(std::uint64_t bytes);
    void set_short(bool is_short);
    std::uint64_t bytes() const;
    std::uint64_t old_bytes() const;
    void note_write(const IoResult<void>& written);
    std::int64_t file_span_ns() const;

    // Returns Record::omitted_bytes for the next event of the newest file.
    std::uint32_t bytes_to_omit(const fsm::Event& event, const fsm::Cursor& oldest);
    bool has_near_source(const fsm::Event& event, const fsm::Cursor& oldest);
    // Returns what oldest_complete() would be without the files before `first`.
    fsm::TimedCursor complete_from(const fsm::TimedCursor& first) const;
    void choose_sources(const fsm::TimedCursor& now);
    // Counts the first files that have neither younger changes nor the sources of such changes.
    std::size_t count_older_files(std::int64_t age_ns_max) const;

    void adopt_digest(const std::string& name);
    // Also stops writing one.
    void remove_digest_of(const Span& span);
    // Returns null unless enough files in a row lack one.
    std::unique_ptr<DigestWriter> begin_digest() const;
    void work_on_digest();

    ArchiveOptions options_;
    std::deque<Span> sealed_;         // in order; they don't overlap
    std::deque<Span> later_;          // the files that open() has kept and append() hasn't reached
    std::deque<Span> digests_;        // in order; all their files are in sealed_
    std::uint64_t sealed_bytes_ = 0;  // with the digests
    std::unique_ptr<DigestWriter> digest_writer_;
    bool may_digest_ = false;
    bool may_lack_digest_ = false;
    bool has_digest_failed_ = false;
    Sources sources_;
    // Positive if references to earlier files would have saved a third of the recent records.
    std::int64_t gain_bytes_ = 0;
    // Where the files begin that wait for the next start, unless they expire or are erased first.
    std::set<fsm::Cursor> unreadable_;
    Timeline timeline_;
    Writer newest_;
    Writer filler_;           // null unless a hole is being filled
    fsm::Cursor floor_ = {};  // nothing up to here is wanted
    AgeBoundary expired_;     // by ArchiveOptions::readable_ns
    AgeBoundary expiring_;    // by lasting_ns()
    OrphanFiles orphans_;
    std::int64_t utc_ns_ = 0;
    Allowance allowance_;
    std::optional<fsm::Cursor> gave_way_until_;
    std::uint64_t refused_writes_ = 0;
    bool is_short_ = false;
    bool is_failing_ = false;
    std::optional<fsm::Cursor> warned_of_;  // the file of the last read error in the log
    std::atomic<std::uint64_t> progress_{0};
};

}  // namespace cairn::history
