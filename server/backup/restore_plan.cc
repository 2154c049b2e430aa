#include "server/backup/restore_plan.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include <spdlog/fmt/fmt.h>

namespace cairn::server {
namespace {

// Plans one store, and adds to `whole` what it would like to know.
class StorePlanner {
 public:
    StorePlanner(const BackupListing& listing, const RestoreRequest& request,
                 const std::string& name, RestorePlan& whole)
        : listing_(listing),
          to_(request.to),
          name_(name),
          id_(request.stores.at(name)),
          is_for_cluster_(request.is_for_cluster),
          mark_(listing.checkpoint().contains(name) ? listing.checkpoint().at(name) : StoreMark()),
          whole_(whole) {}

    StorePlan plan() {
        if (listing_.unlistable_stores().contains(name_)) {
            return {StorePlan::Verdict::unreadable, listing_.unlistable_stores().at(name_)};
        }
        const bool is_newest_cluster = is_for_cluster_ && !to_;
        const bool uses_mark = is_newest_cluster && listing_.damaged_checkpoints().empty();
        const bool is_known_empty = mark_.generation == 0 && !listing_.checkpoint().empty() &&
                                    (uses_mark || (listing_.checkpoint().contains(name_) &&
                                                   !listing_.stores().contains(name_)));
        if (is_newest_cluster && is_known_empty && name_ != saved_default_store) {
            return {StorePlan::Verdict::stale,
                    Error::damaged("the store " + name_ +
                                   " is left out, because it had no backup yet")};
        }
        if (const Expected<> chosen = uses_mark ? choose_marked() : choose_generation();
            !chosen && (uses_mark || !choose_intact_end(chosen.error()))) {
            return {StorePlan::Verdict::unreadable, chosen.error()};
        }
        if (const Expected<> checked = check_lost_generation(); !checked) {
            return {StorePlan::Verdict::unreadable, checked.error()};
        }
        if (!to_ && !listing_.has_all_stores()) {
            request_end(plan_.generation, plan_.files->range);
        }
        plan_.time_ns = to_ && to_->utc_ns                ? *to_->utc_ns
                        : uses_mark && mark_.time_ns != 0 ? mark_.time_ns
                                                          : plan_.files->range.last_ns;
        if (const std::string cause = to_ ? "" : why_stale(uses_mark); !cause.empty()) {
            plan_.verdict = StorePlan::Verdict::stale;
            plan_.reason = Error::damaged(
                fmt::format("the store{} is stale, with its data of {} (index {}): {}",
                            name_.empty() ? "" : " " + name_, local_time_text(plan_.time_ns),
                            plan_.files->moment.index, cause));
        }
        return std::move(plan_);
    }

 private:
    void request(std::uint64_t number, const std::vector<BackupFile>& files) {
        for (const BackupFile& file : files) {
            if (!listing_.find(name_, number)->is_inspected(file)) {
                whole_.unread.push_back({name_, number, file});
            }
        }
    }

    // The last file of a range may say why the range ends.
    void request_end(std::uint64_t number, const BackupRange& range) {
        if (const auto last = listing_.find(name_, number)->last_changes_at(range.end)) {
            request(number, {*last});
        }
    }

    // Only a file without changes may show that the store was still the same at the moment.
    void request_idle_proof(std::uint64_t number, const MomentFiles& files) {
        const BackupFile& last = files.changes.empty() ? files.base : files.changes.back();
        if (!files.moment.utc_ns || last.time_ns >= *files.moment.utc_ns) {
            return;
        }
        for (const BackupFile& file : listing_.find(name_, number)->changes()) {
            if (file.last == last.last && file.time_ns >= *files.moment.utc_ns) {
                return request(number, {file});
            }
        }
    }

    Expected<MomentFiles> plan_generation(std::uint64_t number, const std::optional<Moment>& to) {
        const BackupDirectory& directory = *listing_.find(name_, number);
        // Any file can show that a clock was wrong, but a remote may have years of them.
        if (to && to->utc_ns && (!listing_.is_remote() || has_doubtful_times(directory))) {
            request(number, outermost_files(directory.changes()));
        }
        Expected<MomentFiles> files = plan_moment(directory, to);
        if (files) {
            request(number, {files->base});
            request(number, files->changes);
            request_idle_proof(number, *files);
        } else if (to && to->utc_ns && listing_.has_unread_checkpoints() &&
                   !directory.bases().empty() && directory.bases().front().time_ns <= *to->utc_ns) {
            whole_.needs_older_checkpoints = true;  // the store may have been idle at that time
        } else if (const Expected<MomentFiles> newest = plan_moment(directory, std::nullopt);
                   to && newest && to->utc_ns > newest->range.last_ns) {
            request(number, newest->changes);  // the error says where the backup really ends
        } else if (const std::optional<BackupGap> gap =
                       to ? gap_with(directory, *to) : std::nullopt) {
            request_end(number, gap->before);
        }
        return files;
    }

    Expected<> take(std::uint64_t number, Expected<MomentFiles> files) {
        RAFT_RETURN_IF_FAILED(files);
        plan_.generation = number;
        plan_.files = *std::move(files);
        return {};
    }

    Expected<> choose_marked() {
        const BackupDirectory* const directory = listing_.find(name_, mark_.generation);
        if (directory == nullptr ||
            (directory->damage().empty() && !directory->has_index(mark_.index))) {
            return Error::damaged(fmt::format(
                "{}: the backup lacks {}; see cairn verify, and choose a time with --to",
                listing_.path(),
                listing_.checkpoint().empty() ? "an intact checkpoint"
                                              : "files of the store " + name_));
        }
        return take(mark_.generation, plan_generation(mark_.generation, Moment{mark_.index}));
    }

    // Takes the newest generation that has the moment.
    Expected<> choose_generation() {
        if (!listing_.stores().contains(name_)) {
            return Error(is_for_cluster_ ? Error::Kind::damaged : Error::Kind::invalid,
                         fmt::format("{}: the backup has no store {}; cairn verify lists the "
                                     "stores for --from",
                                     listing_.path(), name_));
        }
        Error failed;
        for (const auto& [number, directory] : listing_.stores().at(name_) | std::views::reverse) {
            Expected<MomentFiles> files = plan_generation(number, to_);
            if (files && !directory.is_inspected(files->base)) {
                return take(number, std::move(files));  // for now: its header may rule it out
            }
            const bool is_damaged = !files && files.error().kind == Error::Kind::damaged;
            // Several generations can have the same index, so a damaged one has no substitute.
            const bool is_last =
                files || !to_ || (!to_->utc_ns && (is_damaged || has_had_index(number, directory)));
            if (is_last && is_passed_over(number, directory)) {
                continue;
            }
            if (files && to_ && id_ && directory.store_id() != *id_) {
                files = Error::invalid(directory.path() +
                                       ": has another store of that name; choose another time");
            } else if (is_last) {
                return take(number, std::move(files));
            }
            failed.text += (failed.text.empty() ? "" : ". ") + files.error().text;
            failed.kind = is_damaged ? Error::Kind::damaged : failed.kind;
        }
        return failed.text.empty()
                   ? Error::invalid(fmt::format("{}: only an ignored cluster has the store {}",
                                                listing_.path(), name_))
                   : failed;
    }

    // A checkpoint or a file's name can show this, although files for the index are missing.
    bool has_had_index(std::uint64_t number, const BackupDirectory& directory) const {
        const auto covers = [this](const BackupFile& file) {
            return file.after.index < to_->index && to_->index <= file.last.index;
        };
        const StoreMark newest = newest_mark();
        return std::ranges::any_of(directory.changes(), covers) ||
               (newest.generation == number && to_->index <= newest.index &&
                directory.newest() < fsm::Cursor{to_->index});
    }

    // Without any of its files, nothing shows at which index the newest generation began.
    Expected<> check_lost_generation() const {
        const StoreMark newest = newest_mark();
        if (to_ && !to_->utc_ns && to_->index <= newest.index &&
            newest.generation > plan_.generation &&
            listing_.find(name_, newest.generation) == nullptr) {
            return Error::damaged(fmt::format(
                "{} has index {}, but the store's newest generation is missing, and may have had "
                "other data at that index; give --to a time instead",
                listing_.find(name_, plan_.generation)->path(), to_->index));
        }
        return {};
    }

    StoreMark newest_mark() const {
        const Checkpoint& newest = listing_.newest_checkpoint();
        return newest.contains(name_) ? newest.at(name_) : StoreMark();
    }

    // A file that no checkpoint names may be an upload that was cut short. The store then ends
    // before that file, as it does in a restore of the cluster.
    bool choose_intact_end(const Error& error) {
        const BackupDirectory* const directory = listing_.find(name_, mark_.generation);
        const auto newest = listing_.newest_checkpoint().find(name_);
        if (to_ || error.kind != Error::Kind::damaged || directory == nullptr ||
            !listing_.damaged_checkpoints().empty() ||
            newest == listing_.newest_checkpoint().end() || newest->second != mark_) {
            return false;
        }
        for (const BackupRange& range : directory->ranges()) {
            if (range.first_index <= mark_.index && mark_.index <= range.last_index()) {
                const Moment end{range.last_index()};
                ends_early_ =
                    take(mark_.generation, plan_generation(mark_.generation, end)).has_value();
            }
        }
        return ends_early_;
    }

    bool is_passed_over(std::uint64_t number, const BackupDirectory& directory) {
        if (number == mark_.generation) {
            return false;
        }
        if (directory.bases().empty() && listing_.is_unconfirmed_renewal(name_, number)) {
            plan_.warnings.push_back(cut_renewal_warning(directory));
            return true;
        }
        if (listing_.is_ignored(name_, number, whole_.unread)) {
            return true;
        }
        // A fork's files never expire, so the bucket may have archived them. Their headers, which
        // identify the cluster, are then unreadable.
        const bool is_archived = !to_ && listing_.has_forks() && mark_.generation != 0 &&
                                 mark_.generation < number &&
                                 number < listing_.complete_checkpoint() &&
                                 directory.origin().cluster_id == 0 && directory.bases().empty();
        if (is_archived) {
            plan_.warnings.push_back(directory.path() +
                                     ": can't be read, but a later checkpoint doesn't use it");
        }
        return is_archived;
    }

    // Returns an empty string if the planned moment is the store's newest.
    std::string why_stale(bool uses_mark) const {
        const fsm::Index index = plan_.files->moment.index;
        const Checkpoint& newest = listing_.newest_checkpoint();
        if (const auto mark = newest.find(name_);
            mark != newest.end() && mark->second.generation >= plan_.generation &&
            !listing_.reaches(name_, mark->second) &&
            (mark->second.generation > plan_.generation || mark->second.index > index)) {
            return fmt::format("it had reached index {}, but the backup lacks files for it",
                               mark->second.index);
        }
        if (ends_early_) {
            return "its later files can't be read, and no checkpoint names them";
        }
        // A running backup writes the checkpoint for its later files at the end of the round.
        if (uses_mark && !listing_.is_running() && has_files_after(index)) {
            return "its later files have no complete checkpoint; cairn store restore can try them";
        }
        if (!listing_.damaged_checkpoints().empty()) {
            return plan_.time_ns >= listing_.end_ns()
                       ? ""
                       : fmt::format(
                             "others went on to {}, and no readable checkpoint shows "
                             "whether this one had changed",
                             local_time_text(listing_.end_ns()));
        }
        const bool is_at_mark = !listing_.has_all_stores() ||
                                mark_.generation == plan_.generation ||
                                listing_.is_unconfirmed_renewal(name_, plan_.generation);
        const std::string cause = is_at_mark ? why_incomplete(index) : "";
        return cause.empty() && is_at_mark ? why_interrupted() : cause;
    }

    std::string why_interrupted() const {
        const std::int64_t stopped_ns =
            listing_.has_all_stores()
                ? mark_.stopped_ns
                : listing_.find(name_, plan_.generation)->failed_stop_ns(plan_.files->range);
        return stopped_ns == 0
                   ? ""
                   : fmt::format("the backup was stopped at {}, and couldn't save the last changes",
                                 local_time_text(stopped_ns));
    }

    bool has_files_after(fsm::Index index) const {
        const auto& [last_number, last] = *listing_.stores().at(name_).rbegin();
        const bool is_renewal = last.newest() <= fsm::Cursor{index} &&
                                last.founding_id() == plan_.files->base.founding_id &&
                                listing_.is_unconfirmed_renewal(name_, last_number);
        return listing_.find(name_, plan_.generation)->newest() >= fsm::Cursor{index + 1} ||
               (!listing_.has_forks() && last_number > plan_.generation && !is_renewal);
    }

    // The files of a single store can reach beyond its mark.
    std::string why_incomplete(fsm::Index index) const {
        if (index > mark_.index && index >= mark_.listed_index) {
            return {};
        }
        switch (mark_.completeness) {
            case Completeness::complete:
                return {};
            case Completeness::behind:
                return fmt::format("it had reached index {}, but the backup didn't save that",
                                   mark_.listed_index);
            case Completeness::unlisted:
                return "it had no leader or was damaged when the backup last asked for it";
            case Completeness::unrecorded:
                break;
        }
        return listing_.unvisited_stores().contains(name_)
                   ? "the last round of the backup left it out, and didn't record whether it had "
                     "changed"
                   : "";
    }

    const BackupListing& listing_;
    const std::optional<Moment>& to_;
    const std::string& name_;
    const std::optional<fsm::StoreId> id_;
    const bool is_for_cluster_;
    const StoreMark mark_;
    RestorePlan& whole_;
    StorePlan plan_;
    bool ends_early_ = false;  // see choose_intact_end()
};

}  // namespace

RestorePlan plan_restore(const BackupListing& listing, const RestoreRequest& request) {
    RestorePlan plan;
    for (const auto& [name, id] : request.stores) {
        plan.stores[name] = StorePlanner(listing, request, name, plan).plan();
    }
    return plan;
}

}  // namespace cairn::server
