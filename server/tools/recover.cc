#include "server/tools/recover.h"

#include <algorithm>
#include <memory>
#include <set>
#include <stdexcept>
#include <type_traits>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "fsm/state_editor.h"
#include "raft/disk/data_directory.h"
#include "server/base/printable.h"
#include "server/store/snapshot/new_cluster.h"
#include "server/tools/verify.h"

namespace cairn::server {
namespace {

constexpr int recoveries_max = 1000;
constexpr std::size_t identity_bytes_max = 1U << 20;
constexpr std::size_t damages_shown_max = 20;

// Ends the recovery with this reason.
struct RecoverRefusal : std::runtime_error {
    explicit RecoverRefusal(const std::string& reason, RecoverOutcome why = RecoverOutcome::refused)
        : std::runtime_error(reason), outcome(why) {}
    RecoverOutcome outcome;
};

// `error` is one line, or empty when all went well.
void check(const std::string& error) {
    if (!error.empty()) {
        throw RecoverRefusal(error);
    }
}

template <class T>
T check(const std::string& path, raft::IoResult<T> result) {
    if (!result) {
        throw RecoverRefusal(path + ": " + result.error().message());
    }
    if constexpr (!std::is_void_v<T>) {
        return *std::move(result);
    }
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

    // Throws a RecoverRefusal. `text` becomes RecoverResult::text.
    RecoverOutcome run(std::string& text);

 private:
    bool exists(const std::string& path) { return check(path, files_.exists(path)); }
    void remove_if_there(const std::string& path) {
        if (exists(path)) {
            check(path, files_.remove(path));
        }
    }
    void sync(const std::string& path) { check(path, files_.sync_directory(path)); }

    void read_identity();
    bool find_interrupted();
    bool is_interrupted();
    void read_data(std::string& text);
    void read_configuration();
    std::string stores_plan() const;
    std::string plan() const;
    void discard_leftovers();
    ClusterBeginning beginning_of(fsm::StoreId id, const VerifiedStore& store) const;
    std::vector<ClusterBeginning> prepare_stores();
    void prepare();
    void finish();
    void replace(const std::string& name, const std::string& next_name);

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

void Recovery::read_identity() {
    std::optional<raft::Identity> identity;
    const std::string error = raft::read_identity(files_, path_, identity);
    if (!identity) {
        throw RecoverRefusal(error.empty() ? path_ + ": the identity file is missing" : error,
                             RecoverOutcome::damaged);
    }
    identity_ = *std::move(identity);
}

// Sets aside_. Returns true if it holds an interrupted recovery, which has to be finished.
bool Recovery::find_interrupted() {
    // The directories are used in order, so only the last one can be unfinished.
    for (int number = 1; number <= recoveries_max; ++number) {
        aside_ = path_ + "/before-recovery-" + std::to_string(number);
        if (!exists(aside_)) {
            return false;
        }
        if (is_interrupted()) {
            return true;
        }
        if (!exists(raft::wal_directory_of(aside_))) {
            return false;  // an attempt that stopped before it changed anything
        }
    }
    throw RecoverRefusal(
        fmt::format("{}: already recovered {} times; delete old before-recovery-N directories",
                    path_, recoveries_max));
}

bool Recovery::is_interrupted() {
    const std::string marker = aside_ + "/new-identity";
    if (!exists(marker)) {
        return false;
    }
    const std::string bytes =
        check(marker, raft::read_file_head(files_, marker, identity_bytes_max));
    std::string error;
    const std::optional<raft::Identity> next = raft::decode_identity(bytes, error);
    if (!next) {
        throw RecoverRefusal(marker + ": " + error);
    }
    return next->cluster_id == identity_.cluster_id && next->disk_id == identity_.disk_id;
}

void Recovery::read_data(std::string& text) {
    Expected<VerifyResult> result = verify_data_directory(files_, path_);
    if (!result) {
        throw RecoverRefusal(result.error().text);
    }
    old_ = *std::move(result);
    const nlohmann::ordered_json& damages = old_.report["damage"];
    for (std::size_t i = 0; i < std::min(damages.size(), damages_shown_max); ++i) {
        text += damage_line(damages[i]);
    }
    if (!std::all_of(damages.begin(), damages.end(),
                     [](const auto& damage) { return damage.contains("store"); })) {
        throw RecoverRefusal(
            path_ +
                ": the data is corrupt; nothing was changed. Recover another node whose "
                "data is intact, or see all problems with cairn verify",
            RecoverOutcome::damaged);
    }
    if (old_.report["segments"].empty() || old_.report["fits"] != true) {
        throw RecoverRefusal(path_ + ": nothing to recover, because there is no log yet");
    }
    raft::Index highest = old_.last.index;
    for (const auto& [id, store] : old_.stores) {
        highest = std::max(highest, store.last.index);
    }
    if (highest > raft::index_max) {
        throw RecoverRefusal(fmt::format("{}: index {} is too large to be valid", path_, highest));
    }
}

void Recovery::read_configuration() {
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
        throw RecoverRefusal(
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
        throw RecoverRefusal(path_ +
                             ": the Raft address of this node is unknown; set it with --raft");
    }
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
    return text + stores_plan() + "The old data is kept in " + printable(aside_) + ".\n";
}

// Removes the files of an attempt that stopped early, the marker first.
void Recovery::discard_leftovers() {
    remove_if_there(aside_ + "/new-identity");
    remove_if_there(aside_ + "/identity");
    sync(aside_);
    for (const char* const name : {"/new-snapshot", "/new-log", "/new-stores"}) {
        if (const std::string directory = aside_ + name; exists(directory)) {
            check(directory, files_.remove_tree(directory));
            sync(aside_);
        }
    }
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
std::vector<ClusterBeginning> Recovery::prepare_stores() {
    fsm::StateEditor(old_.state).add_ancestor(old_.configuration.founding_id);
    fsm::StateEditor(old_.state).remove_stores([this](const fsm::StoreEntry& store) {
        return !old_.has_data_of(store.id);
    });
    const std::string directory = aside_ + "/new-stores";
    if (exists(raft::stores_directory_of(path_))) {
        check(directory, files_.create_directories(directory));
    }
    std::vector<ClusterBeginning> beginnings;
    for (const auto& [id, entry] : old_.state.catalog()->stores()) {
        VerifiedStore& store = old_.stores.at(id);
        beginnings.push_back(beginning_of(id, store));
        fsm::StateEditor(store.state).forget_history();
        fsm::StateEditor(store.state).make_move_uncertain();
        check(write_first_snapshot(files_,
                                   raft::snapshot_directory_of(fmt::format("{}/{}", directory, id)),
                                   beginnings.back(), store.state));
    }
    return beginnings;
}

// Writes the new data, then replaces the identity.
void Recovery::prepare() {
    check(aside_, files_.create_directories(aside_));
    discard_leftovers();
    const ClusterBeginning beginning = beginning_of(fsm::default_store_id, old_);
    const std::vector<ClusterBeginning> stores = prepare_stores();
    check(write_cluster_beginning(files_, aside_ + "/new-snapshot", aside_ + "/new-log", beginning,
                                  std::move(old_.state), log_sizes_, stores));
    raft::Identity next{.cluster_id = numbers_.cluster_id,
                        .node_id = identity_.node_id,
                        .disk_id = numbers_.disk_id,
                        .has_log = true,
                        .committed = {{fsm::default_store_id, inherited_entry(old_.last)}},
                        .founders = {{identity_.node_id, address_}},
                        .members = {{identity_.node_id, address_}}};
    for (const auto& [name, content] :
         {std::pair("identity", &identity_), std::pair("new-identity", &next)}) {
        check(aside_,
              raft::write_file_atomically(files_, aside_, name, raft::encode_identity(*content)));
    }
    check(raft::write_identity(files_, path_, next));
}

// Any of the steps may have been done before.
void Recovery::finish() {
    replace("stores", "new-stores");
    replace("snapshot", "new-snapshot");
    replace("wal", "new-log");  // last: no node starts without it
    remove_if_there(aside_ + "/new-identity");
    sync(aside_);
}

void Recovery::replace(const std::string& name, const std::string& next_name) {
    const std::string next = aside_ + "/" + next_name;
    const std::string place = path_ + "/" + name;
    const std::string old = aside_ + "/" + name;
    if (!exists(next)) {
        return;
    }
    // If the old directory has been moved already, `place` is an empty one that an attempt to start
    // the node made since; the second rename replaces it.
    if (exists(place) && !exists(old)) {
        check(place, files_.rename(place, old));
        sync(aside_);
        sync(path_);
    }
    check(next, files_.rename(next, place));
    sync(aside_);
    sync(path_);
}

RecoverOutcome Recovery::run(std::string& text) {
    if (const Expected<> found = require_data_directory(files_, path_); !found) {
        throw RecoverRefusal(found.error().text);
    }
    read_identity();
    if (find_interrupted()) {
        text = std::string("An earlier recovery of this directory was interrupted; ") +
               (options_.confirmed ? "it is now finished.\n" : "this would finish it.\n");
        if (!options_.confirmed) {
            return RecoverOutcome::planned;
        }
        finish();
        return RecoverOutcome::finished;
    }
    read_data(text);
    read_configuration();
    text += plan();
    if (!options_.confirmed) {
        return RecoverOutcome::planned;
    }
    prepare();
    finish();
    return RecoverOutcome::done;
}

}  // namespace

RecoverResult recover_data_directory(raft::FileSystem& files, const RecoverOptions& options,
                                     const RecoverNumbers& numbers,
                                     const raft::WalOptions& log_sizes) {
    RecoverResult result;
    try {
        result.outcome = Recovery(files, options, numbers, log_sizes).run(result.text);
    } catch (const RecoverRefusal& refusal) {
        result.outcome = refusal.outcome;
        result.reason = refusal.what();
    }
    return result;
}

}  // namespace cairn::server
