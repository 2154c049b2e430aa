#include "server/client/backup/follower.h"

#include <algorithm>
#include <chrono>
#include <csignal>
#include <map>
#include <ranges>
#include <sstream>
#include <thread>
#include <utility>

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>
#include <sys/file.h>

#include "server/base/clock.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/base/progress_line.h"
#include "server/base/rfc3339.h"
#include "server/client/api/call.h"
#include "server/client/backup/backup.h"
#include "server/client/backup/backup_files.h"
#include "server/client/backup/cluster_check.h"
#include "server/client/backup/copy_scheduler.h"
#include "server/client/backup/retention.h"
#include "server/client/backup/store_follower.h"
#include "server/client/files/descriptor.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

// Works in rounds: it lists the stores, gives each a step, writes a checkpoint, and reports what
// is safe. The backup of one store has neither list nor checkpoints.
class BackupFollower {
 public:
    BackupFollower(const FollowOptions& options, Session& session)
        : options_(options), session_(session), endpoints_(session.endpoints) {}

    // Returns the exit status.
    int run();

 private:
    using Clock = Endpoints::Clock;
    using Positions = std::map<std::string, StoreFollower::Position>;

    std::string open();
    void fetch();
    void load_stores();
    void save_last_changes();
    void copy_last_changes();
    bool admits(const Positions& positions);
    bool goes_on() const {
        return state_.error.empty() && !endpoints_.stop().stop_requested() &&
               Clock::now() < end_at_;
    }
    bool has_files() const {
        return std::ranges::any_of(stores_,
                                   [](const auto& each) { return each.second.mark().index != 0; });
    }
    void follow();
    void save_once();
    bool run_round();
    std::optional<Positions> list_stores();
    bool step(const std::string& name, const StoreFollower::Position& position);
    void write_checkpoint(bool is_last);
    void remove_expired();
    SavedTimes saved_times() const;
    void copy_directory();
    void confirm(bool is_urgent);
    void warn_of_stores();

    const FollowOptions& options_;
    Session& session_;
    Endpoints& endpoints_;
    Descriptor lock_;
    FollowerState state_{FileRemover(options_), options_.accepts_new_cluster};
    ClusterCheck cluster_{options_, session_, state_};
    CopyScheduler copies_{options_, state_};
    std::map<std::string, StoreFollower> stores_;
    Retention retention_{options_, state_, cluster_, stores_};
    std::vector<std::string> failures_;  // the last round's errors
    bool is_list_failing_ = false;
    bool is_check_failing_ = false;
    std::size_t refusals_ = 0;  // nodes in a row that belong to another cluster
    bool has_warned_ = false;   // about stores that the backup leaves out
    bool shows_progress_ = true;
    Clock::time_point end_at_ = Clock::time_point::max();

    server::Checkpoint checkpoint_;
    std::uint64_t checkpoint_number_ = 0;
    bool has_own_checkpoint_ = false;  // since the stores were loaded
    Clock::time_point checkpoint_at_;
    Clock::time_point changed_at_ = Clock::now();

    SavedTimes confirmed_;
    Clock::time_point next_confirmation_at_;
    bool is_confirmation_failing_ = false;
};

int BackupFollower::run() {
    state_.fail_unless_empty(open());
    fetch();
    options_.follows ? follow() : save_once();
    write_checkpoint(true);
    copy_last_changes();
    confirm(true);
    if (!state_.error.empty()) {
        complain(server::printable(state_.error));
        return exit_refused;
    }
    if (!options_.follows && !failures_.empty()) {
        complain(fmt::format("the backup is incomplete: {}", fmt::join(failures_, "; ")));
        return exit_unavailable;
    }
    return options_.follows || session_.json
               ? exit_done
               : printed(fmt::format("saved {} store{} in {}\n", stores_.size(),
                                     stores_.size() == 1 ? "" : "s",
                                     server::printable(options_.directory)));
}

std::string BackupFollower::open() {
    const std::string& path = options_.directory;
    if (const auto created = raft::posix_file_system().create_directories(path); !created) {
        return path + ": " + created.error().message();
    }
    lock_ = Descriptor(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!lock_.is_open() || ::flock(lock_.get(), LOCK_EX | LOCK_NB) != 0) {
        return errno == EWOULDBLOCK ? path + ": another cairn backup --follow uses this directory"
                                    : system_error(path);
    }
    if (!options_.all_stores) {
        return server::is_cluster_backup(raft::posix_file_system(), path)
                   ? path + ": has a backup of all stores; add --all-stores"
                   : "";
    }
    if (!server::list_generations(raft::posix_file_system(), path).empty()) {
        return path + ": has the backup of one store; use a new directory for --all-stores";
    }
    return {};
}

// Waits until the remote's files are fetched; the nodes keep the changes meanwhile. Without those
// files, an empty or damaged directory would start a new backup and accept any cluster.
void BackupFollower::fetch() {
    const auto is_complete = [this] {
        server::BackupReader reader(raft::posix_file_system());
        return reader.open(options_.directory).empty() && reader.complete_checkpoint() != 0;
    };
    stores_.clear();
    for (std::chrono::seconds pause{1};
         state_.error.empty() && !copies_.fetch(endpoints_.stop()) && !is_complete();
         pause = std::min(2 * pause, std::chrono::seconds(30))) {
        if (options_.follows && state_.error.empty()) {
            complain("warning: --copy-to: nothing is saved until the remote can be read");
            endpoints_.pause(pause);
        }
        if (!options_.follows || !goes_on()) {
            state_.fail_unless_empty(
                "--copy-to: nothing was saved, because the remote can't be read");
        }
    }
    state_.needs_fetch = false;
    if (options_.all_stores && state_.error.empty()) {
        load_stores();
    }
}

void BackupFollower::load_stores() {
    server::BackupReader reader(raft::posix_file_system());
    if (server::is_cluster_backup(raft::posix_file_system(), options_.directory)) {
        state_.fail_unless_empty(reader.open(options_.directory));
    }
    for (const std::uint64_t number :
         server::list_checkpoints(raft::posix_file_system(), options_.directory)) {
        state_.checkpoint_number = std::max(state_.checkpoint_number, number);
    }
    checkpoint_ = reader.checkpoint();
    checkpoint_number_ = reader.complete_checkpoint();
    has_own_checkpoint_ = false;
    cluster_.reset();
    for (const auto& [name, mark] : checkpoint_) {
        const server::ProgressLine progress("checking store", stores_.size() + 1,
                                            checkpoint_.size());
        stores_.try_emplace(name, options_, session_, state_, name, mark);
    }
}

void BackupFollower::follow() {
    while (goes_on()) {
        const Clock::time_point next_at = Clock::now() + std::chrono::seconds(1);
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
        warn_of_stores();
        if (!is_behind && goes_on()) {
            endpoints_.pause(next_at - Clock::now());
        }
    }
    save_last_changes();
}

// A planned stop must lose no change.
void BackupFollower::save_last_changes() {
    constexpr std::chrono::seconds time_max{3};
    end_at_ = Clock::now() + time_max;
    endpoints_ = endpoints_.copy(time_max, {});
    state_.may_delete = state_.may_renew_base = false;
    while (goes_on() && run_round()) {
    }
    if (!options_.all_stores && !stores_.empty()) {
        stores_.begin()->second.flush();
    }
}

void BackupFollower::copy_last_changes() {
    // systemd waits 90 seconds for a service that it stops.
    const Clock::time_point deadline =
        Clock::now() + (options_.follows ? std::chrono::minutes(1) : std::chrono::days(7));
    if (!copies_.is_enabled() || (!has_files() && !state_.needs_fetch)) {
        return;
    }
    copies_.finish(Clock::now() + std::chrono::seconds(10));
    if (!state_.error.empty()) {
        // If the nodes have lost their data, the directory has the only copy of their last changes.
        if (!options_.copy_to.empty() && !copies_.is_current() && !cluster_.has_refused_fork()) {
            copies_.start(checkpoint_number_, {});
            copies_.finish(deadline);
        }
        return;
    }
    if (!copies_.is_current() && !state_.needs_fetch) {
        copy_directory();
        copies_.finish(deadline, endpoints_.stop());
    }
    if (!copies_.is_current() && state_.needs_fetch && Clock::now() < deadline) {
        end_at_ = Clock::now();  // so that fetch() tries only once
        fetch();
        save_last_changes();
        write_checkpoint(true);
        copy_directory();
        copies_.finish(deadline);
    }
    if (!copies_.is_current()) {
        state_.fail_unless_empty("the last changes were not uploaded; they are only in " +
                                 options_.directory);
    }
}

// The second complete round gives all stores a time in common.
void BackupFollower::save_once() {
    std::optional<Clock::time_point> give_up_at;
    for (int complete = 0; complete < 2 && goes_on();) {
        const Clock::time_point began_at = Clock::now();
        const bool is_behind = run_round();
        if (failures_.empty() || is_behind) {
            complete += is_behind ? 0 : 1;
            continue;
        }
        give_up_at = give_up_at.value_or((is_list_failing_ ? began_at : Clock::now()) +
                                         session_.connection.timeout);
        if (Clock::now() >= *give_up_at) {
            return;
        }
        endpoints_.pause(std::chrono::milliseconds(250));
    }
    if (endpoints_.stop().stop_requested()) {
        failures_ = {"it was interrupted"};
    }
    write_checkpoint(true);  // it replaces those that expire
    remove_expired();
}

// Returns whether there is more to do at once.
bool BackupFollower::run_round() {
    failures_.clear();
    const std::optional<Positions> positions =
        options_.all_stores ? list_stores() : Positions{{"", {}}};
    if (!positions || !state_.error.empty() || (options_.all_stores && !admits(*positions))) {
        return false;
    }
    for (auto store = stores_.begin(); store != stores_.end();) {
        if (positions->contains(store->first)) {
            ++store;
        } else {
            store->second.flush();  // no later checkpoint has its time
            store = stores_.erase(store);
        }
    }
    bool is_behind = false;
    std::size_t number = 0;
    for (const auto& [name, position] : *positions) {
        std::optional<server::ProgressLine> progress;
        if (shows_progress_ && options_.all_stores) {
            progress.emplace("saving store", ++number, positions->size());
        }
        stores_.try_emplace(name, options_, session_, state_, name);
        is_behind = (goes_on() && step(name, position)) || is_behind;
    }
    if (options_.all_stores) {
        endpoints_.client().choose_store("");
    }
    if (options_.all_stores && !failures_.empty()) {  // another node may have those stores
        Asked ignored;
        endpoints_.begin();
        endpoints_.next(ignored);
    }
    return is_behind;
}

// One node of another cluster among the endpoints doesn't end the backup.
bool BackupFollower::admits(const Positions& positions) {
    const BackupAttempt attempt =
        cluster_.admit(positions.at(std::string(fsm::default_store_name)));
    if (attempt.kind == BackupAttempt::Kind::done) {
        refusals_ = 0;
        is_check_failing_ = false;
        return true;
    }
    failures_.push_back(endpoints_.current().text() + ": " + attempt.reason);
    if (attempt.kind == BackupAttempt::Kind::refused && ++refusals_ >= endpoints_.size()) {
        state_.fail_unless_empty(attempt.reason);
    } else if (options_.follows && !std::exchange(is_check_failing_, true)) {
        complain("warning: the backup is waiting for a node: " + failures_.back());
    }
    Asked ignored;
    endpoints_.begin();
    endpoints_.next(ignored);
    return false;
}

std::optional<BackupFollower::Positions> BackupFollower::list_stores() {
    const std::int64_t began_ns = server::system_clock().steady_ns();
    endpoints_.client().choose_store("");
    auto list = call(endpoints_, ListPositions());
    // Another node may have been upgraded already.
    for (std::size_t tried = 1;
         list.asked.reply.status == 404 && tried < endpoints_.size() && endpoints_.next(list.asked);
         ++tried) {
        list = call(endpoints_, ListPositions());
    }
    Positions positions;
    for (const Json& store : list->stores) {
        StoreFollower::Position& position = positions[string_of(store, "name")] = {
            string_of(store, "position"),
            server::parse_rfc3339(string_of(store, "time")).value_or(0), began_ns};
        char separator = 0;
        std::istringstream(position.text) >> std::hex >> position.founding_id >> separator >>
            std::dec >> position.index;
    }
    if (list && (!positions.contains(std::string(fsm::default_store_name)) ||
                 !std::ranges::all_of(positions | std::views::keys, fsm::is_store_name))) {
        mark_malformed(list.asked);
    }
    const bool was_failing = std::exchange(is_list_failing_, !list);
    if (list) {
        if (was_failing) {
            complain("the backup continues");
        }
        return positions;
    }
    failures_.push_back(list.asked.endpoint.text() + ": " + list.asked.verdict.reason);
    if (list.status() != exit_unavailable) {
        state_.fail_unless_empty(failures_.back());
    } else if (!was_failing && options_.follows && goes_on()) {
        complain("warning: the backup is waiting for a node: " + failures_.back());
    }
    return std::nullopt;
}

// Returns whether the store is behind. In the backup of all stores, one that fails stops no other.
bool BackupFollower::step(const std::string& name, const StoreFollower::Position& position) {
    using Kind = BackupAttempt::Kind;
    StoreFollower& store = stores_.at(name);
    if (options_.all_stores) {
        endpoints_.client().choose_store(name);
    }
    state_.may_renew_base = state_.may_renew_base || !options_.follows;
    const BackupAttempt attempt =
        options_.all_stores && position.text.empty()
            ? BackupAttempt{Kind::unavailable, "the store has no leader, or is damaged"}
            : store.step(position);
    if (attempt.kind == Kind::refused && !options_.all_stores) {
        state_.fail_unless_empty(attempt.reason);
    } else if (options_.follows) {
        store.report(attempt);
    }
    if (attempt.kind != Kind::done) {
        failures_.push_back("store " + name + ": " + attempt.reason);
    }
    return attempt.kind == Kind::done && store.is_behind();
}

// While no store changes, the pause between checkpoints doubles, up to a minute.
void BackupFollower::write_checkpoint(bool is_last) {
    if (!cluster_.has_admitted() || state_.needs_fetch || !state_.error.empty()) {
        return;
    }
    server::Checkpoint next;
    for (const auto& [name, store] : stores_) {
        next[name] = store.mark();
    }
    const bool is_idle = std::ranges::equal(next, checkpoint_, [](const auto& a, const auto& b) {
        return a.first == b.first && a.second.generation == b.second.generation &&
               a.second.index == b.second.index;
    });
    const Clock::time_point now = Clock::now();
    const auto pause =
        std::min<Clock::duration>(checkpoint_at_ - changed_at_, std::chrono::minutes(1));
    if (std::exchange(has_own_checkpoint_, true) &&
        (next == checkpoint_ || (is_idle && !is_last && now < checkpoint_at_ + pause))) {
        return;
    }
    changed_at_ = is_idle ? changed_at_ : now;
    checkpoint_at_ = now;
    checkpoint_ = std::move(next);
    checkpoint_number_ = state_.checkpoint_number = next_backup_number(state_.checkpoint_number);
    const std::string path = server::checkpoint_path(options_.directory, checkpoint_number_);
    const auto made = raft::posix_file_system().create_directories(path.substr(0, path.rfind('/')));
    state_.fail_unless_empty(made
                                 ? publish_backup_file(path, server::encode_checkpoint(checkpoint_))
                                 : path + ": " + made.error().message());
    ++state_.written_files;
    if (options_.follows &&
        server::list_since_times(raft::posix_file_system(), options_.directory).empty()) {
        std::int64_t since_ns = 0;
        for (const auto& [name, store] : stores_) {
            since_ns = std::max(since_ns, store.oldest_ns());
        }
        state_.fail_unless_empty(state_.remover.give_up_before(since_ns));
    }
}

void BackupFollower::remove_expired() {
    if (goes_on() && state_.may_delete && (!options_.all_stores || has_own_checkpoint_)) {
        retention_.remove_expired(checkpoint_number_);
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
    if (!state_.error.empty() || state_.needs_fetch || !has_files()) {
        return;
    }
    if (!options_.copy_to.empty()) {
        for (auto& [name, store] : stores_) {
            store.prepare_upload();
        }
        write_checkpoint(true);  // the confirmed time must be one that can be restored
    }
    copies_.start(checkpoint_number_, saved_times());
}

// Confirmations are rate-limited, because each one is a write in the default store.
void BackupFollower::confirm(bool is_urgent) {
    const SavedTimes times = copies_.is_current() ? saved_times() : copies_.copied_times();
    const bool has_new_store =
        !is_confirmation_failing_ &&
        !std::ranges::includes(confirmed_ | std::views::keys, times | std::views::keys);
    if (!state_.error.empty() || times.empty() || times == confirmed_ ||
        !(is_urgent || has_new_store || Clock::now() >= next_confirmation_at_)) {
        return;
    }
    std::string warning = confirm_backups(times, endpoints_);
    if (warning.empty() && !options_.stamp_file.empty() && times.size() >= stores_.size()) {
        warning = write_stamp(times, options_.stamp_file);
    }
    next_confirmation_at_ = Clock::now() + std::chrono::seconds(5);
    if (!std::exchange(is_confirmation_failing_, !warning.empty()) && !warning.empty()) {
        complain(warning);
    }
    confirmed_ = warning.empty() ? times : confirmed_;
}

void BackupFollower::warn_of_stores() {
    if (options_.all_stores || !state_.has_stores || !session_.connection.store.empty() ||
        !state_.error.empty() || std::exchange(has_warned_, true)) {
        return;
    }
    const Downloaded got = download_backup({}, -1, session_);
    const bool is_known = got.asked.verdict.exit_status == exit_done && got.stores;
    if (!is_known || !got.stores->empty()) {
        complain(fmt::format(
            "warning: this backup has only one store and leaves out {}; use --all-stores, or "
            "choose one with --store NAME",
            is_known
                ? fmt::format("{} and all that are created later", fmt::join(*got.stores, ", "))
                : "all others"));
    }
}

}  // namespace

int follow_backup(const FollowOptions& options, Session& session) {
    if (options.directory == "-") {
        complain(fmt::format("{}: needs a directory, not standard output",
                             options.follows ? "--follow" : "--all-stores"));
        return exit_usage;
    }
    sigset_t signals;
    ::sigemptyset(&signals);
    ::sigaddset(&signals, SIGTERM);
    ::sigaddset(&signals, SIGINT);
    ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
    std::signal(SIGPIPE, SIG_IGN);  // the backup outlives the reader of its messages
    std::signal(SIGXFSZ, SIG_IGN);  // a limit on the size of files then gets an error message
    std::stop_source stop;
    const std::jthread waiting([&](const std::stop_token& is_over) {
        const timespec interval{.tv_sec = 0, .tv_nsec = 200 * server::ns_per_ms};
        while (!is_over.stop_requested() && !stop.stop_requested()) {
            if (::sigtimedwait(&signals, nullptr, &interval) > 0) {
                stop.request_stop();
            }
        }
    });
    session.endpoints = session.endpoints.copy(session.connection.timeout, stop.get_token());
    return BackupFollower(options, session).run();
}

}  // namespace cairn::client
