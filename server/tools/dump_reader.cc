// Walks through a data directory for dump.h.
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "cairn/server/v1/command.pb.h"
#include "raft/disk/data_directory.h"
#include "raft/disk/snapshot_reader.h"
#include "server/backup/stores.h"
#include "server/base/printable.h"
#include "server/node/stored_data.h"
#include "server/store/snapshot/state_loader.h"
#include "server/tools/dump.h"
#include "server/tools/verify.h"

namespace cairn::server {
namespace {

using Json = nlohmann::ordered_json;

// Empty if the store has none.
raft::IoResult<std::string> newest_snapshot_path(raft::FileSystem& files,
                                                 const std::string& store_directory) {
    const std::string directory = raft::snapshot_directory_of(store_directory);
    raft::IoResult<std::vector<std::string>> names = list_if_there(files, directory);
    RAFT_RETURN_IF_FAILED(names);
    std::erase_if(*names, [](const std::string& name) { return !raft::parse_snapshot_name(name); });
    return names->empty() ? std::string() : directory + "/" + names->back();
}

// Thrown to end the dump.
struct DumpLimitReached {};

class Dump {
 public:
    Dump(raft::FileSystem& files, const DumpOptions& options,
         const std::function<void(const std::string&)>& print)
        : files_(files), options_(options), print_(print) {}

    bool run() {
        try {
            if (options_.snapshot) {
                show_snapshots();
            } else {
                show_log();
            }
        } catch (const DumpLimitReached&) {
            show({{"record", "limit reached, there is more"}});
        }
        return !damaged_;
    }

 private:
    void show(const Json& json) {
        print_((options_.json ? json_text(json) : plain_text(json)) + "\n");
    }
    void show_damage(const std::string& file, std::optional<std::uint64_t> offset,
                     const std::string& what);
    // Throws DumpLimitReached instead if --limit allows no more.
    void show_counted(const Json& json);

    void show_log();
    void show_segment(const std::string& path, const raft::WalReader& reader);
    void show_end(const std::string& path, const raft::WalReader& reader);
    bool is_wanted(const raft::WalRecordHeader& record) const;
    void name_stores();
    void name_created_store(const raft::WalRecord& record);
    void add_store_name(fsm::StoreId id, Json& json) const;
    void show_snapshots();
    void show_snapshot(fsm::StoreId id, const std::string& store_directory);
    void show_catalog(const fsm::Catalog& catalog);
    void show_tokens(const fsm::TokenTable& tokens);
    void show_values(const fsm::StateMachine& state);

    raft::FileSystem& files_;
    const DumpOptions& options_;
    const std::function<void(const std::string&)>& print_;
    std::uint64_t shown_ = 0;
    bool damaged_ = false;
    std::map<fsm::StoreId, std::string> store_names_;
};

void Dump::show_damage(const std::string& file, std::optional<std::uint64_t> offset,
                       const std::string& what) {
    damaged_ = true;
    Json json{{"record", "damaged"}, {"file", file}};
    if (offset) {
        json["offset"] = *offset;
    }
    json["what"] = what;
    show(json);
}

void Dump::show_counted(const Json& json) {
    if (shown_++ >= options_.limit) {
        throw DumpLimitReached();
    }
    show(json);
}

bool Dump::is_wanted(const raft::WalRecordHeader& record) const {
    const bool everything =
        options_.from == 0 && options_.to == std::numeric_limits<raft::Index>::max();
    return everything || (record.type == raft::WalRecordType::entry &&
                          record.index >= options_.from && record.index <= options_.to);
}

void Dump::show_log() {
    std::optional<raft::Identity> identity;
    const std::string error = raft::read_identity(files_, options_.data_dir, identity);
    std::optional<raft::WalOwner> owner;
    if (identity) {
        owner = raft::WalOwner{identity->cluster_id, identity->node_id};
    } else {
        show_damage(options_.data_dir + "/identity", std::nullopt, error);
    }
    const std::string directory = raft::wal_directory_of(options_.data_dir);
    if (const raft::IoResult<bool> exists = files_.exists(directory); exists && !*exists) {
        show({{"record", "no log"}});
        return;
    }
    name_stores();
    raft::WalReader reader(files_, directory, owner);
    const auto show_fault = [&] {
        const raft::WalFault& fault = reader.fault();
        show_damage(fault.name.empty() ? directory : directory + "/" + fault.name, fault.offset,
                    fault.what);
    };
    if (!reader.open()) {
        show_fault();
        return;
    }
    for (raft::WalReader::Step step = reader.next(); step != raft::WalReader::Step::end;
         step = reader.next()) {
        const std::string path = directory + "/" + reader.name();
        if (reader.has_segment()) {
            show_segment(path, reader);
        }
        if (step == raft::WalReader::Step::fault) {
            show_fault();
        } else if (reader.is_newest()) {
            show_end(path, reader);
        }
    }
}

void Dump::show_segment(const std::string& path, const raft::WalReader& reader) {
    const raft::WalSegmentHeader& header = reader.header();
    show({{"record", "segment"},
          {"file", path},
          {"epoch", header.epoch},
          {"first_append", header.append_sequence_base},
          {"bytes", header.segment_bytes}});
    for (const raft::WalRecord& record : reader.scan().records) {
        name_created_store(record);
        if (!is_wanted(record.header)) {
            continue;
        }
        Json json = describe_record(record, options_.values);
        add_store_name(record.header.group, json);
        show_counted(json);
    }
}

void Dump::show_end(const std::string& path, const raft::WalReader& reader) {
    Json json{{"record", "end of the log"}, {"file", path}, {"offset", reader.scan().end_offset}};
    const raft::WalTail tail =
        raft::examine_wal_tail(reader.bytes(), reader.header(), reader.scan());
    if (tail == raft::WalTail::torn) {
        json["behind_it"] = "an incomplete record, which the next start removes";
    } else if (tail == raft::WalTail::other_bytes) {
        json["behind_it"] = "old data from an earlier use of the file, or an incomplete record";
    }
    show(json);
}

// From the default store's snapshot. If that can't be read, records have only their group, and
// --snapshot says why.
void Dump::name_stores() {
    const raft::IoResult<std::string> path = newest_snapshot_path(files_, options_.data_dir);
    if (!path || path->empty()) {
        return;
    }
    const raft::IoResult<std::string> head = raft::read_file_head(files_, *path, backup_head_bytes);
    if (!head) {
        return;
    }
    const fsm::Catalog catalog = catalog_in_head(*head).value_or(fsm::Catalog());
    for (const auto& [id, store] : catalog.stores()) {
        store_names_[id] = store.name;
    }
}

void Dump::name_created_store(const raft::WalRecord& record) {
    const raft::WalRecordHeader& header = record.header;
    v1::Command command;
    if (header.type == raft::WalRecordType::entry && header.group == fsm::default_store_id &&
        header.kind == raft::EntryKind::command &&
        command.ParseFromArray(record.payload.data(), static_cast<int>(record.payload.size())) &&
        command.store().has_create() && header.index > fsm::default_store_id) {
        store_names_[header.index] = command.store().create().name();
    }
}

void Dump::add_store_name(fsm::StoreId id, Json& json) const {
    if (const auto found = store_names_.find(id); found != store_names_.end()) {
        describe_text("store", found->second, json);
    }
}

void Dump::show_snapshots() {
    show_snapshot(fsm::default_store_id, options_.data_dir);
    const std::string directory = raft::stores_directory_of(options_.data_dir);
    const raft::IoResult<std::vector<std::string>> names = list_if_there(files_, directory);
    if (!names) {
        show_damage(directory, std::nullopt, names.error().message());
        return;
    }
    // Newer stores are only in the log. If that can't be read, they keep their numbers.
    raft::WalReader log(files_, raft::wal_directory_of(options_.data_dir), std::nullopt);
    for (const bool is_open = !names->empty() && log.open();
         is_open && log.next() == raft::WalReader::Step::segment;) {
        for (const raft::WalRecord& record : log.scan().records) {
            name_created_store(record);
        }
    }
    for (const std::string& name : *names) {
        const fsm::StoreId id = store_id_of(name);
        if (id != 0) {
            show_snapshot(id, store_directory_of(options_.data_dir, id));
        }
    }
}

void Dump::show_snapshot(fsm::StoreId id, const std::string& store_directory) {
    const raft::IoResult<std::string> newest = newest_snapshot_path(files_, store_directory);
    if (!newest) {
        show_damage(raft::snapshot_directory_of(store_directory), std::nullopt,
                    newest.error().message());
        return;
    }
    const std::string& path = *newest;
    if (path.empty()) {
        show(id == fsm::default_store_id ? Json{{"record", "no snapshot"}}
                                         : Json{{"record", "no snapshot"}, {"group", id}});
        return;
    }
    raft::SnapshotFailure failure;
    const std::unique_ptr<raft::SnapshotReader> reader =
        raft::SnapshotReader::open(files_, path, failure);
    if (!reader) {
        show_damage(path, failure.offset, failure.detail);
        return;
    }
    const raft::SnapshotMeta& meta = reader->meta();
    Json json{{"record", "snapshot"},
              {"file", path},
              {"index", meta.last_included_index},
              {"term", meta.last_included_term},
              {"stamp_ns", meta.last_included_stamp_ns},
              {"group", meta.group},
              {"configuration", describe_configuration(meta.configuration)},
              {"bytes", reader->content_bytes()}};
    add_store_name(id, json);
    const Expected<fsm::StateMachine> state = load_state_machine(*reader);
    if (state) {
        describe_usage(*state, json);
    }
    show(json);
    if (!state) {
        show_damage(path, reader->damage_offset(), state.error().text);
        return;
    }
    show_catalog(*state->catalog());
    show_tokens(*state->tokens());
    show_values(*state);
}

void Dump::show_catalog(const fsm::Catalog& catalog) {
    for (const auto& [id, store] : catalog.stores()) {
        store_names_[id] = store.name;
        show_counted({{"record", "store"},
                      {"id", id},
                      {"name", store.name},
                      {"max_bytes", store.max_bytes},
                      {"published", store.is_published()}});
    }
}

void Dump::show_tokens(const fsm::TokenTable& tokens) {
    for (const fsm::Token* each : tokens.tokens()) {
        const fsm::Token& token = *each;
        if (token.kind == fsm::Token::Kind::user) {
            continue;
        }
        Json json{{"record", "access token"}};
        describe_token(token, json);
        json["index"] = token.index;
        if (token.deadline_ns != 0) {
            json["deadline_ns"] = token.deadline_ns;
        }
        show_counted(json);
    }
    tokens.users().for_each_user([&](const auto& user) {
        show_counted({{"record", "user"},
                      {"id", hexadecimal(user->id)},
                      {"name", user->name},
                      {"roles", user->roles},
                      {"enabled", tokens.users().is_enabled()}});
    });
    tokens.users().for_each_role([&](const auto& role) {
        show_counted(
            {{"record", "role"}, {"name", role->name}, {"permissions", role->grants.size()}});
    });
    for (const auto* const revoked : {&tokens.revoked_from_files(), &tokens.revoked_others()}) {
        for (const fsm::TokenId id : revoked->ids()) {
            show_counted({{"record", "revoked token"}, {"id", hexadecimal(id)}});
        }
    }
}

void Dump::show_values(const fsm::StateMachine& state) {
    for (const fsm::Stored& stored : state.values()) {
        Json json{{"record", "value"}};
        describe_text("name", stored.name(), json);
        json["index"] = stored.index();
        describe_value(*stored.bytes(), options_.values, json);
        if (stored.deadline_ns() != 0) {
            json["deadline_ns"] = stored.deadline_ns();
        }
        if (stored.lease()) {
            describe_text("lease", *stored.lease(), json);
        }
        if (stored.value().is_lock()) {
            json["lock"] = true;
        }
        if (stored.marks().type() != fsm::ValueType::unknown) {
            json["type"] = name_of(stored.marks().type());
        }
        if (!state.is_overdue(stored)) {
            show_counted(json);
        }
    }
}

}  // namespace

Expected<bool> dump_data_directory(raft::FileSystem& files, const DumpOptions& options,
                                   const std::function<void(const std::string&)>& print) {
    RAFT_RETURN_IF_FAILED(require_data_directory(files, options.data_dir));
    return Dump(files, options, print).run();
}

}  // namespace cairn::server
