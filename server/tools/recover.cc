#include "server/tools/recover.h"

#include <algorithm>
#include <cstdio>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "fsm/state_editor.h"
#include "raft/disk/data_directory.h"
#include "server/base/expected.h"
#include "server/base/printable.h"
#include "server/base/random_number.h"
#include "server/store/snapshot/new_cluster.h"
#include "server/tools/restore_differences.h"
#include "server/tools/tool_output.h"
#include "server/tools/verify.h"

namespace cairn::server {
namespace {

constexpr int recoveries_max = 1000;
constexpr std::size_t identity_bytes_max = 1U << 20;
constexpr std::size_t damages_shown_max = 20;

// Converts the result of a function that returns its error as a text, which is empty for none.
Expected<> from_error_text(const std::string& error) {
    return error.empty() ? Expected<>() : Error::unavailable(error);
}

class Recovery {
 public:
    Recovery(raft::FileSystem& files, const RecoverOptions& options, const RecoverNumbers& numbers,
             const raft::WalOptions& log_sizes)
        : files_(files),
          options_(options),
          numbers_(numbers),
          log_sizes_(log_sizes),
          path_(options.data_dir) {}

    // Only an error of the kind `damaged` becomes RecoverOutcome::damaged.
    // `text` becomes RecoverResult::text.
    Expected<RecoverOutcome> run(std::string& text);

 private:
    Expected<bool> exists(const std::string& path);
    Expected<> remove_if_there(const std::string& path);
    Expected<> sync(const std::string& path) {
        return with_path(path, files_.sync_directory(path));
    }

    Expected<> read_identity();
    Expected<bool> find_interrupted();
    Expected<bool> is_interrupted();
    Expected<> read_data(std::string& text);
    Expected<> read_configuration();
    std::string stores_plan() const;
    std::string plan() const;
    Expected<> discard_leftovers();
    ClusterBeginning beginning_of(fsm::StoreId id, const VerifiedStore& store) const;
    Expected<std::vector<ClusterBeginning>> prepare_stores();
    Expected<> prepare();
    Expected<> finish();
    Expected<> replace(const std::string& name, const std::string& next_name);

    raft::FileSystem& files_;
    const RecoverOptions& options_;
    const RecoverNumbers& numbers_;
    const raft::WalOptions& log_sizes_;
    const std::string path_;

    raft::Identity identity_;
    std::string aside_;  // where the old data goes
    VerifyResult old_;
    std::string address_;
    std::vector<raft::NodeId> others_;  // all that were members once; sorted
    bool was_member_ = true;
};

Expected<bool> Recovery::exists(const std::string& path) {
    const raft::IoResult<bool> found = files_.exists(path);
    if (!found) {
        return Error::at(path, found.error());
    }
    return *found;
}

Expected<> Recovery::remove_if_there(const std::string& path) {
    const Expected<bool> found = exists(path);
    RAFT_RETURN_IF_FAILED(found);
    return *found ? with_path(path, files_.remove(path)) : Expected<>();
}

Expected<> Recovery::read_identity() {
    std::optional<raft::Identity> identity;
    const std::string error = raft::read_identity(files_, path_, identity);
    if (!identity) {
        return Error::damaged(error.empty() ? path_ + ": the identity file is missing" : error);
    }
    identity_ = *std::move(identity);
    return {};
}

// Sets aside_. Returns true if it holds an interrupted recovery, which has to be finished.
Expected<bool> Recovery::find_interrupted() {
    // The directories are used in order, so only the last one can be unfinished.
    for (int number = 1; number <= recoveries_max; ++number) {
        aside_ = path_ + "/before-recovery-" + std::to_string(number);
        const Expected<bool> is_used = exists(aside_);
        RAFT_RETURN_IF_FAILED(is_used);
        if (!*is_used) {
            return false;
        }
        const Expected<bool> interrupted = is_interrupted();
        RAFT_RETURN_IF_FAILED(interrupted);
        if (*interrupted) {
            return true;
        }
        const Expected<bool> has_log = exists(raft::wal_directory_of(aside_));
        RAFT_RETURN_IF_FAILED(has_log);
        if (!*has_log) {
            return false;  // an attempt that stopped before it changed anything
        }
    }
    return Error::refused(
        fmt::format("{}: already recovered {} times; delete old before-recovery-N directories",
                    path_, recoveries_max));
}

Expected<bool> Recovery::is_interrupted() {
    const std::string marker = aside_ + "/new-identity";
    const Expected<bool> has_marker = exists(marker);
    RAFT_RETURN_IF_FAILED(has_marker);
    if (!*has_marker) {
        return false;
    }
    const raft::IoResult<std::string> bytes =
        raft::read_file_head(files_, marker, identity_bytes_max);
    if (!bytes) {
        return Error::at(marker, bytes.error());
    }
    std::string error;
    const std::optional<raft::Identity> next = raft::decode_identity(*bytes, error);
    if (!next) {
        return Error::refused(marker + ": " + error);
    }
    return next->cluster_id == identity_.cluster_id && next->disk_id == identity_.disk_id;
}

Expected<> Recovery::read_data(std::string& text) {
    Expected<VerifyResult> result = verify_data_directory(files_, path_);
    if (!result) {
        return Error::refused(result.error().text);
    }
    old_ = *std::move(result);
    const nlohmann::ordered_json& damages = old_.report["damage"];
    for (std::size_t i = 0; i < std::min(damages.size(), damages_shown_max); ++i) {
        text += damage_line(damages[i]);
    }
    if (!std::all_of(damages.begin(), damages.end(),
                     [](const auto& damage) { return damage.contains("store"); })) {
        return Error::damaged(
            path_ +
            ": the data is corrupt; nothing was changed. Recover another node whose "
            "data is intact, or see all problems with cairn verify");
    }
    if (old_.report["segments"].empty() || old_.report["fits"] != true) {
        return Error::refused(path_ + ": nothing to recover, because there is no log yet");
    }
    raft::Index highest = old_.last.index;
    for (const auto& [id, store] : old_.stores) {
        highest = std::max(highest, store.last.index);
    }
    if (highest > raft::index_max) {
        return Error::refused(fmt::format("{}: index {} is too large to be valid", path_, highest));
    }
    return {};
}

Expected<> Recovery::read_configuration() {
    const raft::Configuration& old = old_.configuration;
    const std::vector<raft::NodeId> members = old.members();
    std::set<raft::NodeId> others(old.removed.begin(), old.removed.end());
    others.insert(members.begin(), members.end());
    for (const auto* known : {&identity_.founders, &identity_.members}) {
        for (const auto& [id, address] : *known) {
            others.insert(id);
            if (id == identity_.node_id) {
                address_ = address;
            }
        }
    }
    others.erase(identity_.node_id);
    others_.assign(others.begin(), others.end());
    if (members.empty() && identity_.joined) {
        return Error::refused(
            path_ + ": nothing to recover, because this node never received the list of members");
    }
    was_member_ = members.empty() || old.contains(identity_.node_id);
    if (const raft::Member* self = old.detail(identity_.node_id);
        self != nullptr && !self->address.empty()) {
        address_ = self->address;
    }
    if (options_.raft) {
        address_ = options_.raft->text();
    }
    if (address_.empty()) {
        return Error::refused(path_ +
                              ": the Raft address of this node is unknown; set it with --raft");
    }
    return {};
}

std::string Recovery::stores_plan() const {
    const fsm::Catalog& catalog = *old_.state.catalog();
    std::string text;
    for (const auto& [id, store] : catalog.stores()) {
        if (!store.is_published()) {
            text +=
                fmt::format("Lost: the unfinished creation or restore of store {}.\n", store.name);
        } else if (!old_.has_data_of(id)) {
            text += fmt::format(
                "Lost: store {0} with its tokens, because its data on this node is damaged or "
                "missing.\n"
                "Restore it from a backup once the node runs:\n"
                "    cairn store restore {0} FILE{1}\n",
                store.name,
                store.max_bytes == 0 ? "" : fmt::format(" --max-bytes {}", store.max_bytes));
        } else {
            const VerifiedStore& data = old_.stores.at(id);
            text += fmt::format("Store {} has {} value{}. Its log ends at index {}, term {}.\n",
                                store.name, data.state.size(), data.state.size() == 1 ? "" : "s",
                                data.last.index, data.last.term);
        }
    }
    return text;
}

std::string Recovery::plan() const {
    std::string text = fmt::format(
        "Node {} of cluster {:016x} has {} value{}. Its log ends at index {}, term {}.\n"
        "It becomes the only member of a new cluster, with Raft address {}.\n"
        "New writes get higher indexes than any before.\n",
        identity_.node_id, identity_.cluster_id, old_.state.size(),
        old_.state.size() == 1 ? "" : "s", old_.last.index, old_.last.term, address_);
    if (!others_.empty()) {
        text += fmt::format(
            "Node{} {} can't return with their old data, and with their ids only by --rejoin.\n",
            others_.size() == 1 ? "" : "s", fmt::join(others_, ", "));
    }
    text +=
        "Kept: everything in this node's log, including writes at its end that may not have been\n"
        "committed.\n"
        "Lost: writes that only other nodes had, even if clients got a success response. This\n"
        "node can't tell whether there were any.\n";
    if (!was_member_) {
        text += "Warning: this node had been removed from the cluster and may lack many writes.\n";
    } else if (!old_.configuration.voters.empty() &&
               !old_.configuration.is_voter(identity_.node_id)) {
        text += "Warning: this node was a learner, not a voter, and may lack writes.\n";
    }
    for (const std::string& line :
         learner_differences(old_.configuration, {{identity_.node_id, {}}})) {
        text += "Warning: " + line + ".\n";
    }
    return text + stores_plan() + "The old data is kept in " + printable(aside_) + ".\n";
}

// Removes the files of an attempt that stopped early, the marker first.
Expected<> Recovery::discard_leftovers() {
    RAFT_RETURN_IF_FAILED(remove_if_there(aside_ + "/new-identity"));
    RAFT_RETURN_IF_FAILED(remove_if_there(aside_ + "/identity"));
    RAFT_RETURN_IF_FAILED(sync(aside_));
    for (const char* const name : {"/new-snapshot", "/new-log", "/new-stores"}) {
        const std::string directory = aside_ + name;
        const Expected<bool> found = exists(directory);
        RAFT_RETURN_IF_FAILED(found);
        if (*found) {
            RAFT_RETURN_IF_FAILED(with_path(directory, files_.remove_tree(directory)));
            RAFT_RETURN_IF_FAILED(sync(aside_));
        }
    }
    return {};
}

ClusterBeginning Recovery::beginning_of(fsm::StoreId id, const VerifiedStore& store) const {
    raft::Configuration configuration = raft::configuration_of({identity_.node_id});
    // Only the default store has addresses.
    configuration.details = {
        {identity_.node_id, id == fsm::default_store_id ? address_ : "", numbers_.disk_id, false}};
    const std::size_t removed = std::min(others_.size(), raft::removed_max);
    configuration.removed.assign(others_.end() - static_cast<std::ptrdiff_t>(removed),
                                 others_.end());
    return {.cluster_id = numbers_.cluster_id,
            .node_id = identity_.node_id,
            .last = store.last,
            .term = store.hard_state.term + 1,
            .configuration = std::move(configuration),
            .snapshot_salt = numbers_.snapshot_salt + id - fsm::default_store_id,
            .log_salt = numbers_.log_salt,
            .store = id};
}

// Writes the first snapshot of each store that remains.
Expected<std::vector<ClusterBeginning>> Recovery::prepare_stores() {
    fsm::StateEditor(old_.state).add_ancestor(old_.configuration.founding_id);
    fsm::StateEditor(old_.state).remove_stores([this](const fsm::StoreEntry& store) {
        return !old_.has_data_of(store.id);
    });
    const std::string directory = aside_ + "/new-stores";
    const Expected<bool> has_stores = exists(raft::stores_directory_of(path_));
    RAFT_RETURN_IF_FAILED(has_stores);
    if (*has_stores) {
        RAFT_RETURN_IF_FAILED(with_path(directory, files_.create_directories(directory)));
    }
    std::vector<ClusterBeginning> beginnings;
    for (const auto& [id, entry] : old_.state.catalog()->stores()) {
        VerifiedStore& store = old_.stores.at(id);
        beginnings.push_back(beginning_of(id, store));
        fsm::StateEditor(store.state).forget_history();
        fsm::StateEditor(store.state).make_move_uncertain();
        RAFT_RETURN_IF_FAILED(from_error_text(write_first_snapshot(
            files_, raft::snapshot_directory_of(fmt::format("{}/{}", directory, id)),
            beginnings.back(), store.state)));
    }
    return beginnings;
}

// Writes the new data, then replaces the identity.
Expected<> Recovery::prepare() {
    RAFT_RETURN_IF_FAILED(with_path(aside_, files_.create_directories(aside_)));
    RAFT_RETURN_IF_FAILED(discard_leftovers());
    const ClusterBeginning beginning = beginning_of(fsm::default_store_id, old_);
    const Expected<std::vector<ClusterBeginning>> stores = prepare_stores();
    RAFT_RETURN_IF_FAILED(stores);
    RAFT_RETURN_IF_FAILED(from_error_text(
        write_cluster_beginning(files_, aside_ + "/new-snapshot", aside_ + "/new-log", beginning,
                                std::move(old_.state), log_sizes_, *stores)));
    raft::Identity next{.cluster_id = numbers_.cluster_id,
                        .node_id = identity_.node_id,
                        .disk_id = numbers_.disk_id,
                        .has_log = true,
                        .committed = {{fsm::default_store_id, inherited_entry(old_.last)}},
                        .founders = {{identity_.node_id, address_}},
                        .members = {{identity_.node_id, address_}}};
    for (const auto& [name, content] :
         {std::pair("identity", &identity_), std::pair("new-identity", &next)}) {
        RAFT_RETURN_IF_FAILED(with_path(
            aside_,
            raft::write_file_atomically(files_, aside_, name, raft::encode_identity(*content))));
    }
    return from_error_text(raft::write_identity(files_, path_, next));
}

// Any of the steps may have been done before.
Expected<> Recovery::finish() {
    RAFT_RETURN_IF_FAILED(replace("stores", "new-stores"));
    RAFT_RETURN_IF_FAILED(replace("snapshot", "new-snapshot"));
    RAFT_RETURN_IF_FAILED(replace("wal", "new-log"));  // last: no node starts without it
    RAFT_RETURN_IF_FAILED(remove_if_there(aside_ + "/new-identity"));
    return sync(aside_);
}

Expected<> Recovery::replace(const std::string& name, const std::string& next_name) {
    const std::string next = aside_ + "/" + next_name;
    const std::string place = path_ + "/" + name;
    const std::string old = aside_ + "/" + name;
    const Expected<bool> has_next = exists(next);
    RAFT_RETURN_IF_FAILED(has_next);
    if (!*has_next) {
        return {};
    }
    const Expected<bool> has_place = exists(place);
    RAFT_RETURN_IF_FAILED(has_place);
    // If the old directory has been moved already, `place` is an empty one that an attempt to start
    // the node made since; the second rename replaces it.
    const Expected<bool> is_cleared = *has_place ? exists(old) : Expected<bool>(true);
    RAFT_RETURN_IF_FAILED(is_cleared);
    if (!*is_cleared) {
        RAFT_RETURN_IF_FAILED(with_path(place, files_.rename(place, old)));
        RAFT_RETURN_IF_FAILED(sync(aside_));
        RAFT_RETURN_IF_FAILED(sync(path_));
    }
    RAFT_RETURN_IF_FAILED(with_path(next, files_.rename(next, place)));
    RAFT_RETURN_IF_FAILED(sync(aside_));
    return sync(path_);
}

Expected<RecoverOutcome> Recovery::run(std::string& text) {
    if (const Expected<> found = require_data_directory(files_, path_); !found) {
        return Error::refused(found.error().text);
    }
    RAFT_RETURN_IF_FAILED(read_identity());
    const Expected<bool> interrupted = find_interrupted();
    RAFT_RETURN_IF_FAILED(interrupted);
    if (*interrupted) {
        text = std::string("An earlier recovery of this directory was interrupted; ") +
               (options_.confirmed ? "it is now finished.\n" : "this would finish it.\n");
        if (!options_.confirmed) {
            return RecoverOutcome::planned;
        }
        RAFT_RETURN_IF_FAILED(finish());
        return RecoverOutcome::finished;
    }
    RAFT_RETURN_IF_FAILED(read_data(text));
    RAFT_RETURN_IF_FAILED(read_configuration());
    text += plan();
    if (!options_.confirmed) {
        return RecoverOutcome::planned;
    }
    RAFT_RETURN_IF_FAILED(prepare());
    RAFT_RETURN_IF_FAILED(finish());
    return RecoverOutcome::done;
}

}  // namespace

RecoverResult recover_data_directory(raft::FileSystem& files, const RecoverOptions& options,
                                     const RecoverNumbers& numbers,
                                     const raft::WalOptions& log_sizes) {
    RecoverResult result;
    const Expected<RecoverOutcome> outcome =
        Recovery(files, options, numbers, log_sizes).run(result.text);
    if (outcome) {
        result.outcome = *outcome;
    } else {
        result.outcome = outcome.error().kind == Error::Kind::damaged ? RecoverOutcome::damaged
                                                                      : RecoverOutcome::refused;
        result.reason = outcome.error().text;
    }
    return result;
}

Expected<int> run_recover(const RecoverOptions& options) {
    raft::FileSystem& files = raft::posix_file_system();
    // This check comes first, because locking the directory creates a file in it.
    RAFT_RETURN_IF_FAILED(require_data_directory(files, options.data_dir));
    std::string error;
    const std::unique_ptr<raft::DataDirectory> directory =
        raft::DataDirectory::open(files, options.data_dir, error);
    if (!directory) {
        return Error::refused(error);
    }
    const RecoverResult result = recover_data_directory(
        files, options, {random_number(), random_number(), random_number(), random_number()});
    print_output(result.text);
    std::fflush(stdout);
    if (!result.reason.empty()) {
        return result.outcome == RecoverOutcome::damaged ? Error::damaged(result.reason)
                                                         : Error::refused(result.reason);
    }
    if (result.outcome == RecoverOutcome::planned) {
        return Error::refused("nothing was changed; to do this, add --yes");
    }
    print_output(
        fmt::format("Done. Start the node with its old options, or with:\n"
                    "    cairn serve --id {} --data-dir {} ...\n"
                    "Then add nodes with new ids, using cairn serve --join, or start empty nodes "
                    "with --rejoin.\n",
                    directory->identity() ? std::to_string(directory->identity()->node_id) : "N",
                    printable(options.data_dir)));
    return 0;
}

}  // namespace cairn::server
