#include "server/backup/store_follower.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/backup/checked_folders.h"
#include "server/base/duration.h"
#include "server/base/moment.h"
#include "server/base/printable.h"
#include "server/history/record.h"

namespace cairn::server {
namespace {

std::string backup_place_text(const fsm::TimedCursor& at) {
    return fmt::format("{} (index {})", local_time_text(at.time_ns),
                       BackupRange{.end = at.place}.last_index());
}

// An error ends the backup: it might write to an older generation, where no restore looks.
std::vector<std::uint64_t> list_all_generations(FollowerState& state, const std::string& path) {
    CheckedFolders folders(state.files());
    std::vector<std::uint64_t> numbers = list_generations(folders, path);
    state.record(folders.status());
    return numbers;
}

}  // namespace

BackupAttempt FollowerState::download(const std::string& path,
                                      std::optional<LoadedSnapshot>& backup) {
    const Expected<BackupAttempt> got = source.download(path);
    if (!got) {
        record(got.error());
        return {BackupAttempt::Kind::refused, ""};
    }
    if (got->kind != BackupAttempt::Kind::done) {
        return *got;
    }
    Expected<LoadedSnapshot> read = read_backup(files(), path);
    if (!read) {
        return {BackupAttempt::Kind::refused, printable(read.error().text)};
    }
    backup = *std::move(read);
    return {};
}

StoreFollower::StoreFollower(const FollowOptions& options, FollowerState& state,
                             const std::string& name, const StoreMark& mark)
    : options_(options),
      source_(state.source),
      state_(state),
      path_(name.empty() ? options.directory : store_backup_path(options.directory, name)),
      subject_(name.empty() ? "the backup" : "the backup of the store " + name) {
    const std::vector<std::uint64_t> generations = list_all_generations(state_, path_);
    if (generations.empty()) {
        return;
    }
    // With a list of stores, the first step looks for a later generation of the same store.
    open_generation(!name.empty() && std::ranges::count(generations, mark.generation) > 0
                        ? mark.generation
                        : generations.back());
    if (saved_ && mark.generation == generation_ && seen_.place == fsm::Cursor{mark.index}) {
        set_idle_until(mark.time_ns);
    }
    if (saved_ && name.empty()) {
        state_.log.write("the backup resumes after " + backup_place_text(seen_));
    }
}

StoreFollower::~StoreFollower() {
    (void)state_.disk.remove(download_path());  // otherwise the next download replaces it
    if (options_.all_stores) {
        state_.disk.remove_if_empty(
            path_);  // the folder is empty only if the store ended before its first backup
    }
}

void StoreFollower::open_generation(std::uint64_t number) {
    generation_ = number;
    store_ = std::make_unique<BackupStore>(generation_path(path_, number), options_.keep_ns, state_,
                                           state_.remover);
    state_.record(store_->open());
    resume_at_files();
}

// The newest generation can be that of a restore drill, which was fetched from the remote.
void StoreFollower::choose_generation(const ListedPosition& position) {
    if (std::exchange(founding_id_, position.founding_id) == position.founding_id) {
        return;
    }
    std::uint64_t chosen = generation_;
    for (const std::uint64_t number : list_all_generations(state_, path_)) {
        BackupDirectory generation(state_.files(), generation_path(path_, number));
        chosen = generation.list() && generation.founding_id() == founding_id_ ? number : chosen;
    }
    if (chosen != generation_ && state_.may_resume_earlier) {
        flush();
        open_generation(chosen);
    }
}

// If this returns false, the generation has ended, and ClusterCheck decides whether it may expire.
bool StoreFollower::has_current_store() const {
    return store_ && (!options_.all_stores || store_->directory().founding_id() == founding_id_);
}

void StoreFollower::prepare_upload() {
    if (has_current_store()) {
        state_.record(store_->merge(2));
    }
}

void StoreFollower::resume_at_files() {
    const std::optional<BackupRange> range = store_->newest_range();
    seen_ = range ? fsm::TimedCursor{range->end, range->last_ns} : fsm::TimedCursor();
    saved_ = range ? std::optional(seen_) : std::nullopt;
    saved_steady_ns_.reset();
    position_.clear();
}

void StoreFollower::set_idle_until(std::int64_t utc_ns) {
    seen_.time_ns = std::max(seen_.time_ns, utc_ns);
    store_->extend({saved_.value_or(seen_).place, seen_.time_ns});
}

BackupAttempt StoreFollower::step(const ListedPosition& position) {
    choose_generation(position);
    tidy();
    if (state_.needs_fetch) {
        return {Kind::unavailable, ""};
    }
    if (!position_.empty() && position_ == position.text) {
        set_idle_until(position.utc_ns);
        saved_steady_ns_ = position.steady_ns;
    } else if (BackupAttempt attempt = advance(); attempt.kind != Kind::done) {
        position_.clear();
        is_behind_ = false;
        return attempt;
    }
    position_ = is_behind_ ? "" : position.text;
    if (state_.result) {
        renew_base();
    }
    return {};
}

void StoreFollower::free_space() {
    state_.record(state_.disk.remove(download_path()));  // a crash can leave it
    if (store_ && state_.result) {
        state_.record(store_->free_space());
        follow_files();
    }
}

void StoreFollower::tidy() {
    if (!has_current_store() || !state_.may_delete || state_.now() < next_tidy_at_) {
        return;
    }
    // The founding id is random, which keeps the stores from all tidying in the same round.
    const auto interval_ns = static_cast<std::int64_t>(
        5 * ns_per_s + store_->directory().founding_id() % (10 * ns_per_s));
    next_tidy_at_ = state_.now() + std::chrono::nanoseconds(std::min(
                                       interval_ns, options_.keep_ns.value_or(INT64_MAX) / 8));
    state_.record(store_->tidy());
    follow_files();
}

// Goes back to the end of the files if some of them have turned out to be missing or damaged.
void StoreFollower::follow_files() {
    const std::optional<BackupRange> range = store_->newest_range();
    if (!range || !saved_ || range->end != saved_->place) {
        state_.needs_fetch = state_.needs_fetch || (saved_ && !options_.copy_to.empty());
        remember_saved(mark());
        resume_at_files();
    }
}

void StoreFollower::remember_saved(const StoreMark& mark) {
    if (std::pair(mark.generation, mark.index) > std::pair(furthest_.generation, furthest_.index)) {
        furthest_ = mark;
    }
}

// Whether changes after the end of the intact files had been saved.
bool StoreFollower::has_lost_files() const {
    return (store_ && store_->directory().newest() > seen_.place) ||
           (furthest_.generation == generation_ && fsm::Cursor{furthest_.index} > seen_.place);
}

BackupAttempt StoreFollower::advance() {
    constexpr int requests_max = 8;  // then other stores get their turn
    BackupAttempt attempt;
    is_behind_ = true;
    for (int count = 0;
         count < requests_max && is_behind_ && attempt.kind == Kind::done && state_.result;
         ++count) {
        // No node has the history of a replaced store, so none is worth waiting for.
        attempt = saved_ && has_current_store() ? ask_each_node([this] { return fetch_changes(); })
                                                : BackupAttempt{Kind::gone, ""};
        if (attempt.kind != Kind::done && !options_.all_stores && state_.result) {
            flush();
        }
        if (attempt.kind == Kind::gone || attempt.kind == Kind::diverged) {
            attempt = start_range(attempt.kind == Kind::diverged);
        }
    }
    return attempt;
}

// Stays with the first node that succeeds. The result is `refused` only if all nodes refuse. It is
// `gone` if no other node can help, or none has for --timeout.
template <class Ask>
BackupAttempt StoreFollower::ask_each_node(const Ask& ask) {
    BackupAttempt all{Kind::refused, ""};
    bool is_gone = false;
    for (std::size_t tried = 0; tried < source_.node_count(); ++tried) {
        const BackupAttempt one = ask();
        const bool is_decided = one.kind == Kind::done || one.kind == Kind::diverged;
        if (is_decided || !state_.result || source_.stop().stop_requested()) {
            gone_since_.reset();
            return {is_decided ? one.kind : Kind::unavailable, ""};
        }
        is_gone = is_gone || one.kind == Kind::gone;
        all.kind = one.kind == Kind::unavailable ? one.kind : all.kind;
        all.reason += (tried == 0 ? "" : "; ") + source_.node_name() + ": " + one.reason;
        source_.next_node();
    }
    // After an outage of all nodes, the timeout restarts for the node that has the history.
    const BackupTime since = gone_since_.value_or(state_.now());
    gone_since_ = is_gone ? std::optional(since) : std::nullopt;
    if (is_gone && (all.kind == Kind::refused || state_.now() - since >= source_.timeout())) {
        all.kind = Kind::gone;
    }
    return all;
}

BackupAttempt StoreFollower::fetch_changes() {
    const std::int64_t began_ns = state_.clock.steady_ns();
    const BackupSource::Changes reply = source_.read_changes(seen_.place);
    // A single backup also works with --history 0: it is a full one.
    if (reply.is_history_off && !options_.follows) {
        is_behind_ = false;
        return {saved_steady_ns_ ? Kind::done : Kind::gone, ""};
    }
    BackupAttempt attempt = reply.attempt;
    if (attempt.kind != Kind::done) {
        return attempt;
    }
    state_.has_stores = reply.has_other_stores;
    v1::HistoryPart part;
    if (!part.ParseFromString(reply.part) || !is_valid_part(part) ||
        BackupFile::of(part).after != seen_.place) {
        return {Kind::unavailable, "the response is damaged, or not from a Cairn node"};
    }
    attempt = check_cluster(part.founding_id());
    if (attempt.kind != Kind::done) {
        return attempt;
    }
    if (!continues_backup(part)) {
        return {Kind::diverged, ""};
    }
    saved_steady_ns_ = part.is_newest() ? began_ns : saved_steady_ns_;
    take_changes(std::move(part));
    return {};
}

// A store that has gone back uses its indexes again, but at other times. The part begins with the
// time of an entry at or before its place, and not before the last record there.
bool StoreFollower::continues_backup(const v1::HistoryPart& part) const {
    constexpr std::int64_t tolerance_ns = ns_per_ms;
    const BackupDirectory& directory = store_->directory();
    const BackupFile& base = directory.bases().back();
    const fsm::TimedCursor& record = directory.last_record();
    const bool has_record = record.place > base.last && record.place <= seen_.place;
    const std::int64_t begin_ns = part.after().time_ns();
    if (part.founding_id() != directory.founding_id() ||
        (begin_ns > 0 && (begin_ns - tolerance_ns > seen_.time_ns ||
                          (has_record && begin_ns < record.time_ns - tolerance_ns)))) {
        return false;
    }
    // A restarted node sets the clock, and so shows the time at which its log had ended.
    std::string_view records = part.records();
    const std::optional<history::Record> first = history::take_record(records);
    const std::optional<v1::ClockStep> step = first ? history::clock_step_of(*first) : std::nullopt;
    return !step || step->before_ns() == 0 || record.place > base.last ||
           step->before_ns() >= base.time_ns - tolerance_ns;
}

void StoreFollower::take_changes(v1::HistoryPart part) {
    constexpr std::int64_t idle_file_interval_ns = 5 * ns_per_s;
    const fsm::TimedCursor last = history::decode_place(part.last());
    const bool has_moved = last.place > seen_.place;
    const bool ends_entry = has_moved && seen_.place.position != fsm::Cursor::whole_entry;
    is_behind_ = !part.is_newest() && has_moved;
    seen_.place = last.place;
    if (!part.records().empty() || ends_entry) {
        seen_ = last;
        save_changes(std::move(part));
        return;
    }
    set_idle_until(last.time_ns);
    // The backup of one store has no checkpoints to show that time has passed.
    if (!options_.all_stores && saved_ &&
        (has_moved || seen_.time_ns - saved_->time_ns >= idle_file_interval_ns)) {
        flush();
    }
}

BackupAttempt StoreFollower::fetch_base() {
    unsaved_base_.reset();
    state_.record(state_.disk.create_folder(path_));
    if (!state_.result) {
        return {Kind::refused, ""};
    }
    std::optional<LoadedSnapshot> backup;
    if (BackupAttempt got = state_.download(download_path(), backup); !backup) {
        return got;
    }
    const BackupFile base = BackupFile::of(*backup);
    BackupAttempt attempt = check_cluster(base.time_ns > 0 ? base.founding_id : 0);
    if (attempt.kind == Kind::done) {
        unsaved_base_ = base;
        forgotten_index_ = backup->state.forgotten_index();
    }
    return attempt;
}

BackupAttempt StoreFollower::check_cluster(std::uint64_t founding_id) const {
    const std::uint64_t known =
        store_ && !options_.all_stores && founding_id != options_.accepted_cluster
            ? store_->directory().founding_id()
            : 0;
    if (founding_id == 0) {
        return {Kind::unavailable, "the cluster is still starting"};
    }
    // ClusterCheck has admitted only the founding id that was in the list of stores.
    if (options_.all_stores && founding_id != founding_id_) {
        return {Kind::unavailable, "the store has just been replaced"};
    }
    if (known != 0 && known != founding_id) {
        return {
            Kind::refused,
            in_quotes(options_.directory, 1000) +
                " has the backup of another cluster or store; check --endpoint and --store, or use "
                "a new directory. After a restore or recovery, add --accept-new-cluster " +
                hexadecimal(founding_id)};
    }
    return {};
}

BackupAttempt StoreFollower::start_range(bool has_diverged) {
    const std::int64_t began_ns = state_.clock.steady_ns();
    BackupAttempt attempt = ask_each_node([this] { return fetch_base(); });
    if (!unsaved_base_ || attempt.kind != Kind::done) {
        return attempt;
    }
    const BackupFile base = *unsaved_base_;
    const bool is_replaced = store_ && base.founding_id != store_->directory().founding_id();
    has_diverged = has_diverged || is_replaced || base.last < seen_.place;
    if (saved_ && !has_diverged && base.last == seen_.place && options_.follows) {
        return {Kind::unavailable, "no node has the history after index " + seen_.place.format()};
    }
    // Once a directory has a .since file, `cairn verify` also rejects a gap before a single backup.
    const bool forbids_gaps =
        options_.follows || !list_since_times(state_.files(), options_.directory).empty();
    const bool is_erased = !has_diverged && forbids_gaps && !has_lost_files() &&
                           fsm::Cursor{forgotten_index_} > seen_.place;
    if (saved_ && (has_diverged || options_.follows)) {
        state_.log.write(fmt::format(
            "warning: {} {} after {}, because {}; it continues at {} with a full backup", subject_,
            has_diverged ? "begins a new generation" : "has a hole", backup_place_text(seen_),
            is_replaced    ? "the store or cluster is a different one now"
            : has_diverged ? "the cluster has gone back to an earlier state"
            : is_erased    ? "cairn forget has erased those changes"
                           : "no node has those changes any more",
            backup_place_text({base.last, base.time_ns})));
    }
    flush();
    if (is_erased) {  // before the base, so that no crash leaves the hole without its cause
        v1::BackupInterruption erasure;
        erasure.set_forgotten_index(forgotten_index_);
        erasure.set_resumed_index(base.last.index);
        save_interruption(std::move(erasure));
    }
    // `cairn verify` reports a gap within a generation as a hole. Gaps between single backups are
    // expected, so each of those starts a new generation.
    if (has_diverged || (options_.all_stores && !(saved_ && (options_.follows || is_erased)))) {
        begin_generation();
    } else if (!store_) {
        store_ = std::make_unique<BackupStore>(path_, options_.keep_ns, state_, state_.remover);
    }
    save_base();
    resume_at_files();
    saved_steady_ns_ = began_ns;
    return attempt;
}

void StoreFollower::begin_generation() {
    const std::vector<std::uint64_t> numbers = list_all_generations(state_, path_);
    generation_ = state_.next_number(
        std::max({generation_, state_.checkpoint_number, numbers.empty() ? 0 : numbers.back()}));
    store_ = std::make_unique<BackupStore>(generation_path(path_, generation_), options_.keep_ns,
                                           state_, state_.remover);
}

// Buckets archive or delete old objects, so even a store that never changes needs new bases.
bool StoreFollower::is_base_stale() const {
    constexpr std::int64_t week_ns = ns_per_s * 7 * 86'400;
    if (!saved_ || store_->directory().bases().empty() ||
        (options_.copy_to.empty() && options_.after.empty())) {
        return false;
    }
    const BackupFile& base = store_->directory().bases().back();
    const std::int64_t age_ns_max = std::max(options_.keep_ns.value_or(week_ns), 2 * ns_per_s);
    if (seen_.time_ns - base.time_ns <= age_ns_max) {
        return false;
    }
    if (seen_.place > base.last) {
        return true;
    }
    // A new generation of the default store would let a fork take over. That store needs none,
    // because each confirmation raises its index.
    if (path_ == store_backup_path(options_.directory, saved_default_store)) {
        return false;
    }
    // The base has the time of its last entry, which can be long before its download.
    const auto file = state_.disk.status(store_->directory().path_of(base));
    return (file && file->age_ns > age_ns_max) ||
           (generation_ != 0 &&
            std::cmp_less(generation_, (state_.clock.utc_ns() - age_ns_max) / ns_per_ms));
}

// If the download fails, the backup still saves changes.
void StoreFollower::renew_base() {
    constexpr std::chrono::minutes retry_interval{1};
    if (!unsaved_base_ && !is_behind_ && state_.may_renew_base && state_.now() >= next_base_at_ &&
        (store_->is_base_due() || is_base_stale())) {
        state_.may_renew_base = false;
        position_.clear();
        const BackupAttempt attempt = ask_each_node([this] { return fetch_base(); });
        if (!attempt.reason.empty()) {
            state_.log.write("warning: can't download a new full backup: " + attempt.reason);
            next_base_at_ = state_.now() + retry_interval;
        }
        return;  // the next changes show whether the new base has the same lineage
    }
    // The base is saved once the changes have reached it, or a crash would leave a hole before it.
    if (unsaved_base_ && unsaved_base_->founding_id != store_->directory().founding_id()) {
        unsaved_base_.reset();
    } else if (unsaved_base_ && unsaved_base_->last <= seen_.place) {
        flush();
        // The base of an unchanged store has the same name as before, so it needs another folder.
        if (unsaved_base_->last != seen_.place ||
            !std::ranges::binary_search(store_->directory().bases(), *unsaved_base_)) {
            save_base();
            return;
        }
        saved_ = {unsaved_base_->last, unsaved_base_->time_ns};
        begin_generation();
        save_base();
        set_idle_until(seen_.time_ns);
    }
}

void StoreFollower::flush() {
    if (saved_ && (seen_.place > saved_->place || seen_.time_ns > saved_->time_ns)) {
        v1::HistoryPart part;
        part.set_founding_id(store_->directory().founding_id());
        history::encode_place(seen_, *part.mutable_last());
        save_changes(std::move(part));
    }
}

void StoreFollower::record_failed_stop(std::int64_t utc_ns) {
    v1::BackupInterruption stop;
    stop.set_stopped_ns(utc_ns);
    save_interruption(std::move(stop));
}

// The file gets a later time than all others at its place, so that none of them supersedes it.
void StoreFollower::save_interruption(v1::BackupInterruption interruption) {
    if (!saved_) {
        return;
    }
    const BackupFile last = store_->directory().last_changes_at(seen_.place).value_or(BackupFile());
    seen_.time_ns = std::max(seen_.time_ns, last.time_ns) + 1;
    history::encode_place(seen_, *interruption.mutable_at());
    v1::HistoryPart part;
    part.set_founding_id(saved_founding_id());
    *part.mutable_last() = interruption.at();
    *part.mutable_interruption() = std::move(interruption);
    save_changes(std::move(part));
}

void StoreFollower::save_changes(v1::HistoryPart part) {
    if (saved_ && state_.result) {
        history::encode_place(*saved_, *part.mutable_after());
        state_.record(store_->add_changes(part));
        saved_ = seen_;
        ++state_.written_files;
    }
}

void StoreFollower::save_base() {
    const std::optional<BackupFile> base = std::exchange(unsaved_base_, std::nullopt);
    if (!base) {
        return;
    }
    state_.record(store_->add_base(*base, download_path()));
    ++state_.written_files;
    if (state_.result) {
        state_.log.report_base(store_->directory().path_of(*base), base->last.index);
    }
}

void StoreFollower::report(const BackupAttempt& attempt) {
    if (attempt.kind == Kind::done) {
        if (std::exchange(is_failing_, false)) {
            state_.log.write(subject_ + " continues");
        }
    } else if (!attempt.reason.empty() && !std::exchange(is_failing_, true)) {
        state_.log.write("warning: " + subject_ + " is waiting for a node: " + attempt.reason);
    }
}

bool StoreFollower::has_files_of(const ListedPosition& position) const {
    return saved_ && store_->directory().founding_id() == position.founding_id;
}

Completeness StoreFollower::completeness() const {
    if (listed_.text.empty()) {
        return Completeness::unlisted;
    }
    const bool is_saved = has_files_of(listed_) &&
                          (position_ == listed_.text || seen_.place >= fsm::Cursor{listed_.index});
    return is_saved ? Completeness::complete : Completeness::behind;
}

StoreMark StoreFollower::mark() const {
    StoreMark mark{.completeness = completeness()};
    mark.listed_index = mark.completeness == Completeness::behind ? listed_.index : 0;
    if (saved_) {
        mark.generation = generation_;
        mark.index = BackupRange{.end = saved_->place}.last_index();
        // The time of an incomplete entry says nothing about the index before it.
        mark.time_ns = saved_->place.position == fsm::Cursor::whole_entry ? seen_.time_ns : 0;
    }
    return mark;
}

void StoreFollower::add_saved_time(SavedTimes& times) const {
    if (saved_steady_ns_) {
        times[store_->directory().founding_id()] = *saved_steady_ns_;
    }
}

std::int64_t StoreFollower::covered_ns(std::int64_t since_ns) const {
    return saved_ ? store_->covered_ns(since_ns) : 0;
}

}  // namespace cairn::server
