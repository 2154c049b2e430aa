#include "server/backup/backup_reader.h"

#include <algorithm>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "fsm/state_editor.h"
#include "raft/base/crc32c.h"
#include "server/backup/stores.h"

namespace cairn::server {
namespace {

// The history has no record of an expiry, and the state's time is that of its last change.
void drop_expired_tokens(LoadedSnapshot& backup, std::int64_t utc_ns) {
    fsm::TokenTable tokens = *backup.state.tokens();
    tokens.expire(fsm::utc_of(utc_ns, -backup.state.utc_offset_ns()));
    if (tokens.size() != backup.state.tokens()->size()) {
        // Nodes that have kept different tokens must get different cluster ids.
        backup.content.crc = raft::crc32c(tokens.encode(), backup.content.crc);
        fsm::StateEditor(backup.state).set_tokens(std::move(tokens));
    }
}

// Describes the tokens, the users and the list of stores after that entry. Returns nullopt if a
// file has been rejected.
Expected<std::optional<std::string>> describe_setup_at(BackupDirectory& directory,
                                                       fsm::Index index) {
    const Expected<MomentFiles> files = plan_moment(directory, Moment{index});
    RAFT_RETURN_IF_FAILED(files);
    const std::optional<LoadedSnapshot> backup = replay_moment(directory, *files);
    if (!backup) {
        return std::optional<std::string>();
    }
    std::string text = backup->state.tokens()->encode();
    for (const std::string& name : store_names(*backup->state.catalog())) {
        text += fmt::format(" {}", backup->state.catalog()->find(name)->id);
    }
    return std::optional(text);
}

// A store's index says nothing about the other stores, so a cluster needs another way out.
std::string cluster_doubt_text(fsm::Index earlier, fsm::Index later) {
    return fmt::format(
        "That moment is in doubt, because the cluster's clock has jumped or showed the time twice. "
        "In this store, it can mean index {} or index {}. Choose for all stores: add --in-doubt "
        "earlier for a moment before the clock was set back, or --in-doubt later for one after it.",
        earlier, later);
}

}  // namespace

// Returns the plan once the listing has read all files that it depends on.
Expected<RestorePlan> BackupReader::fetch(const RestoreRequest& request) {
    while (true) {  // each round but the last reads another file
        RestorePlan plan = plan_restore(listing_, request);
        if (plan.needs_older_checkpoints) {
            listing_.read_older_checkpoints();
        } else if (plan.unread.empty()) {
            return plan;
        } else {
            RAFT_RETURN_IF_FAILED(listing_.inspect(plan.unread));
        }
    }
}

// Refuses a moment whose two meanings give different stores, or plans the meaning that the user has
// chosen. Returns false if it has rejected a file, which needs another plan.
Expected<bool> BackupReader::settle_doubt(const RestoreRequest& request, BackupDirectory& directory,
                                          StorePlan& plan) const {
    const auto found = find_meanings(directory, plan.files.value());
    RAFT_RETURN_IF_FAILED(found);
    const std::optional<MomentMeanings>& meanings = *found;
    if (!meanings || meanings->stamped.last_entry == meanings->other.last_entry) {
        return meanings.has_value();
    }
    const auto& [stamped, other] = *meanings;
    const auto [earlier, later] = std::minmax(stamped.last_entry, other.last_entry);
    if (in_doubt_ != InDoubt::refuse) {
        Expected<MomentFiles> files =
            plan_moment(directory, Moment{in_doubt_ == InDoubt::earlier ? earlier : later});
        RAFT_RETURN_IF_FAILED(files);
        plan.files = *std::move(files);
        return true;
    }
    const bool has_same_values = stamped.last_change == other.last_change;
    if (has_same_values) {
        const auto one = describe_setup_at(directory, earlier);
        RAFT_RETURN_IF_FAILED(one);
        const auto two = one->has_value() ? describe_setup_at(directory, later) : one;
        RAFT_RETURN_IF_FAILED(two);
        if (!two->has_value() || *one == *two) {
            return two->has_value();
        }
    }
    const std::string text = request.is_for_cluster ? cluster_doubt_text(earlier, later)
                             : has_same_values
                                 ? doubtful_moment_text(stamped.last_entry, other.last_entry)
                                 : doubtful_moment_text(stamped.last_change, other.last_change);
    plan.verdict = StorePlan::Verdict::in_doubt;
    plan.reason = Error::invalid(directory.path() + ": " + text);
    return plan.reason;
}

// The request has one store.
Expected<LoadedSnapshot> BackupReader::read(const RestoreRequest& request) {
    const std::string& name = request.stores.begin()->first;
    while (true) {  // each round but the last rejects a file
        const Expected<RestorePlan> fetched = fetch(request);
        RAFT_RETURN_IF_FAILED(fetched);
        StorePlan& plan = plans_[name] = fetched->stores.at(name);
        if (!plan.files) {
            return plan.reason;
        }
        BackupDirectory& directory = listing_.stores().at(name).at(plan.generation);
        const Expected<bool> is_checked = settle_doubt(request, directory, plan);
        RAFT_RETURN_IF_FAILED(is_checked);
        std::optional<LoadedSnapshot> backup =
            *is_checked ? replay_moment(directory, *plan.files) : std::nullopt;
        if (!backup) {
            continue;
        }
        plan.files->moment = {backup->state.applied_index()};
        drop_expired_tokens(*backup, std::max(listing_.end_ns(), plan.files->range.last_ns));
        for (const auto& [file, what] : directory.damage()) {
            plan.warnings.push_back(directory.path_of(file) + ": " + what +
                                    "; this moment doesn't need the file");
        }
        return *std::move(backup);
    }
}

Expected<LoadedSnapshot> BackupReader::read_store(const std::string& name,
                                                  const std::optional<Moment>& to) {
    return read({{{listing_.has_all_stores() ? name : "", std::nullopt}}, to});
}

Expected<RestoreRequest> BackupReader::request_stores(const fsm::Catalog& catalog,
                                                      const std::optional<Moment>& to) {
    RestoreRequest request{{}, to, true};
    for (const auto& [id, entry] : catalog.stores()) {
        if (entry.is_published()) {
            request.stores[entry.name] = id;
        }
    }
    for (const auto& [name, mark] : listing_.checkpoint()) {
        if (!to && !request.stores.contains(name) && name != saved_default_store &&
            plans_.at(saved_default_store).verdict == StorePlan::Verdict::stale) {
            warnings_.push_back("the store " + name +
                                " is left out, because it is newer than the backup of default; "
                                "cairn store restore can add it");
        }
    }
    for (const std::string& name : listing_.skipped_stores()) {
        if (request.stores.erase(name) > 0) {
            warnings_.push_back("the store " + name + " is left out, because of --skip-store");
        } else if (!listing_.stores().contains(name) &&
                   !listing_.unlistable_stores().contains(name)) {
            return Error::invalid("--skip-store: the backup has no store " + name);
        }
    }
    return request;
}

Expected<RestoredCluster> BackupReader::read_cluster(const std::optional<Moment>& to,
                                                     bool keeps_stores) {
    const bool is_index = to && !to->utc_ns;
    Error needs_time =
        Error::invalid("--to: an index belongs to one store, so restoring all stores needs a time");
    if (is_index && listing_.stores().size() > 1) {
        return needs_time;
    }
    const std::string advice = "; cairn store restore can still restore each intact store";
    Expected<LoadedSnapshot> first =
        read({{{saved_default_store, fsm::default_store_id}}, to, true});
    if (!first) {
        const Error& error = first.error();
        return Error(error.kind, error.text + (error.kind == Error::Kind::damaged ? advice : ""));
    }
    RestoredCluster cluster{*std::move(first), {}};
    const Expected<RestoreRequest> request = request_stores(*cluster.backup.state.catalog(), to);
    RAFT_RETURN_IF_FAILED(request);
    if (is_index && !request->stores.empty()) {
        return needs_time;
    }
    RAFT_RETURN_IF_FAILED(fetch(*request));  // a remote is much faster with all files at once
    Error failed;
    std::string flags;
    for (const auto& [name, id] : request->stores) {
        const auto progress =
            progress_ != nullptr ? progress_("reading store", plans_.size(), request->stores.size())
                                 : nullptr;
        Expected<LoadedSnapshot> store = read({{{name, id}}, to, true});
        // A store with files for the moment is intact, so skipping it would be bad advice.
        if (!store && (store.error().kind == Error::Kind::unavailable || plans_.at(name).files)) {
            return store.error();
        }
        if (plans_.at(name).verdict == StorePlan::Verdict::unreadable) {
            failed.text += (flags.empty() ? "" : ". ") + store.error().text;
            failed.kind = std::max(failed.kind, store.error().kind);
            flags += " --skip-store " + name;
        }
        if (store && store->meta.group != id) {
            warnings_.push_back("the store " + name +
                                " was being replaced when the backup ended; check its values");
        }
        if (store && keeps_stores && flags.empty()) {
            cluster.stores.emplace(id.value_or(0), *std::move(store));
        }
    }
    if (!flags.empty()) {
        failed.text += "; to restore the cluster with the other stores, add" + flags + advice;
        return failed;
    }
    return cluster;
}

bool BackupReader::has_stale_store() const {
    return std::ranges::any_of(
        plans_, [](const auto& each) { return each.second.verdict == StorePlan::Verdict::stale; });
}

std::vector<std::string> BackupReader::warnings() const {
    std::vector<std::string> warnings = listing_.warnings();
    for (const auto& [name, plan] : plans_) {
        warnings.insert(warnings.end(), plan.warnings.begin(), plan.warnings.end());
        if (plan.verdict == StorePlan::Verdict::stale) {
            warnings.push_back(plan.reason.text);
        }
    }
    warnings.insert(warnings.end(), warnings_.begin(), warnings_.end());
    return warnings;
}

}  // namespace cairn::server
