#include "server/backup/follower.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <ranges>
#include <set>
#include <utility>

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "server/backup/checkpoint_writer.h"
#include "server/backup/cluster_check.h"
#include "server/backup/copy_scheduler.h"
#include "server/backup/retention.h"
#include "server/backup/store_follower.h"
#include "server/backup/stores.h"

namespace cairn::server {
namespace {

// The package's unit and the chart allow 90 seconds for a stop. The rest is for the confirmation.
constexpr std::chrono::seconds stop_time_max{80};
constexpr std::chrono::seconds last_upload_time_min{30};
constexpr std::chrono::seconds last_request_timeout{5};
constexpr std::chrono::seconds stop_stall_time_max{2 * last_request_timeout};

// Works in rounds: it lists the stores, gives each a step, writes a checkpoint, and reports what
// is safe. The backup of one store has neither list nor checkpoints.
class BackupFollower {
 public:
    BackupFollower(const FollowOptions& options, const BackupDependencies& dependencies)
        : options_(options),
          source_(dependencies.source),
          state_{dependencies, FileRemover(options, dependencies.disk)} {}

    Expected<FollowResult> run();

 private:
    Expected<> check_layout() const;
    void fetch();
    void load_stores();
    void save_last_changes(BackupTime deadline);
    std::vector<std::string> unfinished_stores() const;
    void copy_last_changes();
    bool admits(const ListedPositions& positions);
    bool goes_on() const {
        return state_.result && !source_.stop().stop_requested() && state_.now() < end_at_;
    }
    bool has_files() const {
        return std::ranges::any_of(stores_,
                                   [](const auto& each) { return each.second.mark().index != 0; });
    }
    void follow();
    void save_once();
    bool run_round();
    std::optional<ListedPositions> list_stores();
    bool visit(const std::string& name, const ListedPosition& position);
    BackupAttempt step(const std::string& name, const ListedPosition& position);
    void add_transition(std::int64_t last_ns);
    void write_checkpoint(bool is_urgent);
    void free_space(const ListedPositions& positions);
    void remove_expired();
    SavedTimes saved_times() const;
    void copy_directory();
    void confirm(bool is_urgent);
    void check_other_stores();

    const FollowOptions& options_;
    BackupSource& source_;
    FollowerState state_;
    ClusterCheck cluster_{options_, state_};
    CopyScheduler copies_{options_, state_};
    CheckpointWriter checkpoints_{options_, state_};
    std::map<std::string, StoreFollower> stores_;
    BackupPruner pruner_{options_, state_, cluster_, checkpoints_, stores_};
    std::vector<std::string> failures_;  // the last round's errors
    bool is_list_failing_ = false;
    bool is_check_failing_ = false;
    std::size_t refusals_ = 0;         // nodes in a row that belong to another cluster
    bool began_alone_ = false;         // the cluster had no other store at first
    bool has_checked_stores_ = false;  // whether the backup leaves some out
    bool shows_progress_ = true;
    bool has_freed_space_ = false;
    BackupTime end_at_ = BackupTime::max();
    // A stop, or a single backup, needs only the changes from before it began. These stores have
    // them, however much is written since. It is nullopt while the backup follows.
    std::optional<std::set<std::string>> finished_;
    std::optional<BackupTime> stopped_at_;
    std::optional<BackupTime> last_changes_deadline_;
    std::int64_t failed_stop_ns_ = 0;  // UTC of a stop that didn't save all last changes; 0: none

    std::int64_t listed_ns_ = 0;           // UTC of this round's list; 0: there is none
    std::int64_t previous_listed_ns_ = 0;  // the same for the round before

    SavedTimes confirmed_;
    BackupTime next_confirmation_at_;
    bool is_confirmation_failing_ = false;
};

Expected<FollowResult> BackupFollower::run() {
    state_.record(check_layout());
    fetch();
    if (options_.follows) {
        follow();
    } else {
        save_once();
    }
    write_checkpoint(true);
    copy_last_changes();
    confirm(true);
    RAFT_RETURN_IF_FAILED(state_.result);
    return FollowResult{failures_, stores_.size()};
}

Expected<> BackupFollower::check_layout() const {
    const std::string& path = options_.directory;
    if (!options_.all_stores && is_cluster_backup(state_.files(), path)) {
        return Error::refused(
            path + ": has a backup of all stores; choose no store, or use a new directory");
    }
    if (options_.all_stores && !list_generations(state_.files(), path).empty()) {
        return Error::refused(
            path + ": has the backup of one store; use a new directory for --all-stores");
    }
    return {};
}

// Waits until the remote's files are fetched; the nodes keep the changes meanwhile. Without those
// files, an empty or damaged directory would start a new backup and accept any cluster.
void BackupFollower::fetch() {
    const auto is_complete = [this] {
        BackupListing listing(state_.files());
        return listing.open(options_.directory) && listing.complete_checkpoint() != 0;
    };
    stores_.clear();
    for (std::chrono::seconds pause{1};
         state_.result && !copies_.fetch(source_.stop()) && !is_complete();
         pause = std::min(2 * pause, std::chrono::seconds(30))) {
        if (options_.follows && state_.result) {
            state_.log.write("warning: --copy-to: nothing is saved until the remote can be read");
            source_.pause(pause);
        }
        if (!options_.follows || !goes_on()) {
            state_.record(Error::unavailable(
                "--copy-to: nothing was saved, because the remote can't be read"));
        }
    }
    state_.needs_fetch = false;
    if (options_.all_stores && state_.result) {
        load_stores();
    }
}

void BackupFollower::load_stores() {
    BackupListing listing(state_.files());
    if (is_cluster_backup(state_.files(), options_.directory)) {
        state_.record(listing.open(options_.directory));
    }
    checkpoints_.load(listing);
    listed_ns_ = 0;
    cluster_.reset();
    const Checkpoint& marks = checkpoints_.marks();
    for (const auto& [name, mark] : marks) {
        const auto progress =
            state_.show_progress("checking store", stores_.size() + 1, marks.size());
        StoreFollower& store =
            stores_.try_emplace(name, options_, state_, name, mark).first->second;
        if (listing.newest_checkpoint().contains(name)) {
            store.remember_saved(listing.newest_checkpoint().at(name));
        }
    }
}

void BackupFollower::follow() {
    while (goes_on()) {
        const BackupTime next_at = state_.now() + std::chrono::seconds(1);
        const bool has_copied = copies_.poll();
        if (state_.needs_fetch) {
            fetch();
        }
        state_.may_delete = copies_.allows_deletion();
        state_.may_renew_base = true;
        const bool is_behind = run_round();
        shows_progress_ = is_behind && shows_progress_;
        write_checkpoint(false);
        remove_expired();
        if (goes_on() && copies_.is_due()) {
            copy_directory();
        }
        confirm(has_copied);
        check_other_stores();
        if (!is_behind && goes_on()) {
            source_.pause(next_at - state_.now());
        }
    }
    stopped_at_ = state_.now();
    save_last_changes(*stopped_at_ + stop_time_max -
                      (copies_.is_enabled() ? last_upload_time_min : std::chrono::seconds(0)));
}

// A planned stop must lose no change. It goes on while a store makes progress, up to the deadline.
void BackupFollower::save_last_changes(BackupTime deadline) {
    const std::int64_t began_ns = state_.clock.utc_ns();
    failed_stop_ns_ = 0;
    finished_.emplace();
    last_changes_deadline_ = deadline;
    end_at_ = std::min(deadline, state_.now() + stop_stall_time_max);
    source_.allow_last_requests(last_request_timeout, deadline - state_.now());
    state_.may_delete = state_.may_renew_base = false;
    const auto is_done = [this] { return !stores_.empty() && unfinished_stores().empty(); };
    std::string cause = "no store has made progress";
    while (goes_on() && !is_done()) {
        if (!run_round() && !is_done()) {
            source_.pause(std::chrono::milliseconds(250));
        }
        cause = failures_.empty() ? cause : failures_.back();  // the last round may be cut short
    }
    source_.allow_last_requests(last_request_timeout, std::nullopt);
    if (!options_.all_stores && !stores_.empty()) {
        stores_.begin()->second.flush();
    }
    if (!state_.result || is_done()) {
        failures_.clear();
        return;
    }
    const std::vector<std::string> names = unfinished_stores();
    cause = state_.now() >= deadline ? "the time for the stop is over" : cause;
    state_.log.write(fmt::format("warning: the last changes of {} may be missing: {}",
                                 !options_.all_stores ? "the store"
                                 : names.empty()
                                     ? "all stores"
                                     : fmt::format("the stores {}", fmt::join(names, ", ")),
                                 cause));
    failures_ = {"it stopped before it had saved the last changes"};
    failed_stop_ns_ = began_ns;
    if (!options_.all_stores && !stores_.empty()) {
        stores_.begin()->second.record_failed_stop(began_ns);
    }
}

std::vector<std::string> BackupFollower::unfinished_stores() const {
    std::vector<std::string> names;
    for (const std::string& name : stores_ | std::views::keys) {
        if (!finished_ || !finished_->contains(name)) {
            names.push_back(name);
        }
    }
    return names;
}

void BackupFollower::copy_last_changes() {
    const BackupTime deadline =
        stopped_at_ ? *stopped_at_ + stop_time_max : state_.now() + std::chrono::days(7);
    if (!copies_.is_enabled() || (!has_files() && !state_.needs_fetch)) {
        return;
    }
    copies_.finish(state_.now() + std::chrono::seconds(10));
    if (!state_.result) {
        // If the nodes have lost their data, the directory has the only copy of their last changes.
        if (!options_.copy_to.empty() && !copies_.is_current() && !cluster_.has_refused_fork()) {
            copies_.start(checkpoints_.number(), {});
            copies_.finish(deadline);
        }
        return;
    }
    if (!copies_.is_current() && !state_.needs_fetch) {
        copy_directory();
        copies_.finish(deadline, source_.stop());
    }
    if (!copies_.is_current() && state_.needs_fetch && state_.now() < deadline) {
        end_at_ = state_.now();  // so that fetch() tries only once
        fetch();
        save_last_changes(state_.now() + (deadline - state_.now()) / 2);
        write_checkpoint(true);
        copy_directory();
        copies_.finish(deadline);
    }
    if (!copies_.is_current()) {
        state_.record(Error::unavailable("the last changes were not uploaded; they are only in " +
                                         options_.directory));
    }
}

// The second complete round gives all stores a time in common.
void BackupFollower::save_once() {
    finished_.emplace();
    std::optional<BackupTime> give_up_at;
    for (int complete = 0; complete < 2 && goes_on();) {
        const BackupTime began_at = state_.now();
        const bool is_behind = run_round();
        if (failures_.empty() || is_behind) {
            complete += is_behind ? 0 : 1;
            continue;
        }
        give_up_at =
            give_up_at.value_or((is_list_failing_ ? began_at : state_.now()) + source_.timeout());
        if (state_.now() >= *give_up_at) {
            return;
        }
        source_.pause(std::chrono::milliseconds(250));
    }
    if (source_.stop().stop_requested()) {
        failures_ = {"it was interrupted"};
    }
    write_checkpoint(true);  // older checkpoints can expire only after this one
    remove_expired();
}

// Returns whether there is more to do at once.
bool BackupFollower::run_round() {
    failures_.clear();
    previous_listed_ns_ = std::exchange(listed_ns_, 0);
    const std::optional<ListedPositions> positions =
        options_.all_stores ? list_stores() : ListedPositions{{"", {}}};
    if (!positions || !state_.result || (options_.all_stores && !admits(*positions))) {
        return false;
    }
    if (!checkpoints_.has_own()) {
        state_.announce_round();
    }
    free_space(*positions);
    cluster_.save_record();
    listed_ns_ = options_.all_stores ? positions->at(saved_default_store).utc_ns : 0;
    for (auto store = stores_.begin(); store != stores_.end();) {
        if (positions->contains(store->first)) {
            ++store;
        } else {
            store->second.flush();  // no later checkpoint has its time
            if (store->second.completeness() == Completeness::complete) {
                add_transition(listed_ns_);
            }
            store = stores_.erase(store);
        }
    }
    std::vector<std::pair<std::string, ListedPosition>> order(positions->begin(), positions->end());
    if (last_changes_deadline_) {  // one full backup can take all the time that is left
        std::ranges::sort(order, {}, [this](const auto& each) {
            const auto& [name, position] = each;
            return std::pair(!stores_.contains(name) || !stores_.at(name).has_files_of(position),
                             name);
        });
    }
    bool is_behind = false;
    std::size_t number = 0;
    for (const auto& [name, position] : order) {
        const auto progress =
            shows_progress_ && options_.all_stores
                ? state_.show_progress("saving store", ++number, positions->size())
                : nullptr;
        is_behind = visit(name, position) || is_behind;
    }
    if (options_.all_stores) {
        source_.choose_store("");
    }
    if (options_.all_stores && !failures_.empty()) {  // another node may have those stores
        source_.next_node();
    }
    return is_behind;
}

// One node of another cluster among the endpoints doesn't end the backup.
bool BackupFollower::admits(const ListedPositions& positions) {
    const BackupAttempt attempt = cluster_.admit(positions.at(saved_default_store));
    if (attempt.kind == BackupAttempt::Kind::done) {
        refusals_ = 0;
        is_check_failing_ = false;
        return true;
    }
    failures_.push_back(source_.node_name() + ": " + attempt.reason);
    if (attempt.kind == BackupAttempt::Kind::refused && ++refusals_ >= source_.node_count()) {
        state_.record(Error::refused(attempt.reason));
    } else if (options_.follows && !std::exchange(is_check_failing_, true)) {
        state_.log.write("warning: the backup is waiting for a node: " + failures_.back());
    }
    source_.next_node();
    return false;
}

std::optional<ListedPositions> BackupFollower::list_stores() {
    ListedPositions positions;
    source_.choose_store("");
    const BackupAttempt attempt = source_.list_stores(positions);
    const bool was_failing =
        std::exchange(is_list_failing_, attempt.kind != BackupAttempt::Kind::done);
    if (!is_list_failing_) {
        if (was_failing) {
            state_.log.write("the backup continues");
        }
        return positions;
    }
    failures_.push_back(attempt.reason);
    if (attempt.kind == BackupAttempt::Kind::refused) {
        state_.record(Error::refused(attempt.reason));
    } else if (!was_failing && options_.follows && goes_on()) {
        state_.log.write("warning: the backup is waiting for a node: " + failures_.back());
    }
    return std::nullopt;
}

// Records the store's position, and gives it a step if there is time. Returns whether it is behind.
bool BackupFollower::visit(const std::string& name, const ListedPosition& position) {
    const auto [found, is_new] = stores_.try_emplace(name, options_, state_, name);
    StoreFollower& store = found->second;
    if (finished_ && !position.text.empty() && position.founding_id != store.listed().founding_id) {
        finished_->erase(name);  // it has been replaced
    }
    const bool is_finished = finished_ && finished_->contains(name);
    const StoreMark before = store.mark();
    if (!is_finished) {
        store.set_listed(position);
    }
    // The default store goes on, because its catalog must have the stores of the last list.
    if (!goes_on() || (is_finished && last_changes_deadline_ && name != saved_default_store)) {
        return false;
    }
    const bool is_done = step(name, position).kind == BackupAttempt::Kind::done;
    if (store.generation() != before.generation &&
        (is_new || before.completeness == Completeness::complete)) {
        add_transition(store.oldest_ns());
    }
    if (finished_ && is_done &&
        (!store.is_behind() || store.completeness() == Completeness::complete)) {
        finished_->insert(name);
    }
    if (last_changes_deadline_ && !is_finished && (is_done || store.mark().index != before.index)) {
        end_at_ = std::min(*last_changes_deadline_, state_.now() + stop_stall_time_max);
    }
    return is_done && store.is_behind();
}

// The backup couldn't have saved the time since the last list any sooner.
void BackupFollower::add_transition(std::int64_t last_ns) {
    if (previous_listed_ns_ != 0) {
        checkpoints_.add_transition({previous_listed_ns_, last_ns});
    }
}

// In the backup of all stores, one that fails stops no other.
BackupAttempt BackupFollower::step(const std::string& name, const ListedPosition& position) {
    using Kind = BackupAttempt::Kind;
    StoreFollower& store = stores_.at(name);
    if (options_.all_stores) {
        source_.choose_store(name);
    }
    state_.may_renew_base = state_.may_renew_base || !options_.follows;
    BackupAttempt attempt =
        options_.all_stores && position.text.empty()
            ? BackupAttempt{Kind::unavailable, "the store has no leader, or is damaged"}
            : store.step(position);
    if (attempt.kind == Kind::refused && !options_.all_stores) {
        state_.record(Error::refused(attempt.reason));
    } else if (options_.follows) {
        store.report(attempt);
    }
    if (attempt.kind != Kind::done) {
        failures_.push_back((name.empty() ? "" : "store " + name + ": ") + attempt.reason);
    }
    return attempt;
}

void BackupFollower::write_checkpoint(bool is_urgent) {
    if (!options_.all_stores || state_.needs_fetch || !state_.result) {
        return;
    }
    if (!cluster_.has_admitted()) {
        if (failed_stop_ns_ != 0 && stores_.contains(saved_default_store) &&
            cluster_.has_followed(stores_.at(saved_default_store).saved_founding_id())) {
            checkpoints_.record_failed_stop(failed_stop_ns_);
        }
        return;
    }
    Checkpoint marks;
    for (const auto& [name, store] : stores_) {
        marks[name] = store.mark();
        // If the store was listed during the stop, its completeness says what is missing.
        if (stopped_at_ > BackupTime(std::chrono::nanoseconds(store.listed().steady_ns))) {
            marks[name].stopped_ns = failed_stop_ns_;
        }
    }
    if (checkpoints_.write(std::move(marks), options_.follows && !stopped_at_, is_urgent) &&
        options_.follows && list_since_times(state_.files(), options_.directory).empty()) {
        std::int64_t since_ns = 0;
        for (const auto& [name, store] : stores_) {
            since_ns = std::max(since_ns, store.oldest_ns());
        }
        state_.record(state_.remover.give_up_before(since_ns));
    }
}

// The last run may have ended on a full disk, so all that has expired goes before the first write.
// It waits for the cluster, which shows that the directory is the right one, and what is current.
void BackupFollower::free_space(const ListedPositions& positions) {
    if (!goes_on() || !state_.may_delete || std::exchange(has_freed_space_, true)) {
        return;
    }
    if (!options_.all_stores) {
        stores_.try_emplace("", options_, state_, "");
    }
    pruner_.free_space(positions);
}

void BackupFollower::remove_expired() {
    if (goes_on() && state_.may_delete && (!options_.all_stores || checkpoints_.has_own())) {
        pruner_.remove_expired();
    }
}

SavedTimes BackupFollower::saved_times() const {
    SavedTimes times;
    for (const auto& [name, store] : stores_) {
        store.add_saved_time(times);
    }
    return times;
}

void BackupFollower::copy_directory() {
    // With --after, syncing a directory that is still empty would erase the copy.
    if (!state_.result || state_.needs_fetch || !has_files()) {
        return;
    }
    if (!options_.copy_to.empty()) {
        for (auto& [name, store] : stores_) {
            store.prepare_upload();
        }
        write_checkpoint(true);  // the confirmed time must be one that can be restored
    }
    copies_.start(checkpoints_.number(), saved_times());
}

// Confirmations are rate-limited, because each one is a write in the default store.
void BackupFollower::confirm(bool is_urgent) {
    const SavedTimes times = copies_.is_current() ? saved_times() : copies_.copied_times();
    const bool has_new_store =
        !is_confirmation_failing_ &&
        !std::ranges::includes(confirmed_ | std::views::keys, times | std::views::keys);
    if (!state_.result || times.empty() || times == confirmed_ ||
        !(is_urgent || has_new_store || state_.now() >= next_confirmation_at_)) {
        return;
    }
    std::optional<std::string> warning = source_.confirm(times);
    if (!warning && !options_.stamp_file.empty() && times.size() >= stores_.size()) {
        warning = state_.log.stamp(times);
    }
    next_confirmation_at_ = state_.now() + std::chrono::seconds(5);
    if (!std::exchange(is_confirmation_failing_, warning.has_value()) && warning) {
        state_.log.write(*warning);
    }
    confirmed_ = warning ? confirmed_ : times;
}

// A backup of one store can't take in others, and only --store may leave them out. The catalog is
// empty if the token selects a store other than the default one.
void BackupFollower::check_other_stores() {
    began_alone_ = began_alone_ || state_.has_stores == false;
    if (options_.all_stores || state_.has_stores != true || !goes_on() || has_checked_stores_) {
        return;
    }
    std::optional<fsm::Catalog> catalog;
    has_checked_stores_ = source_.read_catalog(catalog).kind == BackupAttempt::Kind::done;
    const std::vector<std::string> names = store_names(catalog.value_or(fsm::Catalog()));
    if (!has_checked_stores_ || (catalog && names.empty())) {
        return;
    }
    const std::string text = fmt::format(
        "{}: this backup has only the store default, and leaves out {}. To save all stores, "
        "use a new directory, and a token with --backup --all-stores. To go on with only this "
        "store, add --store default",
        options_.directory, catalog ? fmt::to_string(fmt::join(names, ", ")) : "the others");
    // Nobody watches a running service, and its end would only lose the changes of `default` too.
    // The alert for missing backups names the new store.
    if (began_alone_) {
        state_.log.write("warning: " + text);
    } else {
        state_.record(Error::refused(text));
    }
}

}  // namespace

Expected<FollowResult> run_follower(const FollowOptions& options,
                                    const BackupDependencies& dependencies) {
    return BackupFollower(options, dependencies).run();
}

}  // namespace cairn::server
