// What `cairn get`, `set` and the other commands for a running cluster have been told.
//
// Plain values, any thread. flags.h makes them from the command line; what is in them has been
// checked as far as that is possible without asking anybody.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "server/base/endpoint.h"

namespace cairn::client {

enum class Verb : std::uint8_t {
    get,
    set,
    update,
    remove,
    transact,
    list,
    usage,
    export_values,
    import_values,
    sync,
    run,
    edit,
    backup,
    history,
    changes,
    undo,
    revert,
    forget,
    watch,
    events,
    status,
    top,
    members,
    add_member,
    remove_member,
    lead,
    create_token,
    list_tokens,
    revoke_token,
    create_store,
    list_stores,
    update_store,
    delete_store,
    restore_store,
    lock,
    elect,
    renew,       // what those two do meanwhile
    completion,  // the script for a shell
    complete,    // what that script asks
};

// `cairn store …`
constexpr bool manages_stores(Verb verb) {
    return verb >= Verb::create_store && verb <= Verb::restore_store;
}

enum class ValueSource : std::uint8_t { text, standard_input, file };

struct Options {
    Verb verb = Verb::get;
    std::vector<server::Endpoint> endpoints{{{"127.0.0.1", 8080}}};
    // An endpoint on another machine without http:// or https://, or empty. No token is sent then.
    std::string ambiguous_endpoint;
    std::string ca;           // PEM file with trusted CAs; empty: those of the system
    std::string certificate;  // PEM file with a client certificate; empty: none
    std::string key;          // PEM file with its key; empty: it is in `certificate`
    std::string token_file;   // if not empty, instead of `token`
    std::string token;        // empty: none
    std::string store = {};   // empty: that of the token, or the default one
    std::chrono::milliseconds timeout{10'000};  // for all attempts together
    bool has_timeout = false;                   // it isn't the default
    // The options above as the command line had them, each after a space: for commands in hints.
    std::string connection_words = {};
    std::vector<std::string> notes = {};  // for standard error: what local times were taken for
    bool json = false;
    bool curl = false;  // print the curl line instead

    std::string name;             // of a value; of a list or with is_prefix: how names begin
    bool is_prefix = false;       // watch, events, remove
    bool is_name_base64 = false;  // as it was typed; `name` is decoded
    ValueSource source = ValueSource::text;
    std::string value;  // the text, or the file's name
    std::string ttl;
    bool keep_expiry = false;
    std::string if_match;  // "*", or an index
    bool create = false;
    std::string idempotency_key;  // empty: one of its own

    std::uint64_t restored_index = 0;  // history: write this version again; 0: only list

    std::string directory;              // sync, export
    std::string format;                 // import; empty: found from the content
    bool dry_run = false;               // sync, export, import, remove
    bool prune = false;                 // sync, export: also delete what the other side lacks
    bool allow_empty = false;           // with prune: even if that deletes everything
    bool atomic = false;                // sync, remove: refuse what needs several transactions
    std::vector<std::string> excluded;  // sync: patterns as in .gitignore
    std::string stripped_prefix;        // import: removed from the names in the file

    bool keep_case = false;                          // run
    bool restart = false;                            // run
    std::vector<std::string> allowed_variables;      // run
    std::chrono::milliseconds stop_timeout{10'000};  // run, watch: from SIGTERM to SIGKILL
    bool has_stop_timeout = false;                   // it isn't the default
    bool per_transaction = false;                    // watch, with on_update

    std::vector<std::string> command;  // lock, elect, run
    std::string on_update;             // watch: a shell command for each message
    bool retry = false;                // watch: repeat that command if it fails
    bool replace = false;              // import, store restore: also what exists
    bool in_batches = false;           // remove, with is_prefix: --batches or --dry-run

    std::string output;  // a file; empty or "-": standard output
    std::string consistency;
    std::string min_index;
    std::string after_index;            // get: wait for another index than this
    std::chrono::milliseconds wait{0};  // get, lock

    std::uint64_t limit = 0;  // list: values; watch, events: messages; 0: all
    bool keys_only = false;
    bool by_folder = false;     // list: only one level
    bool with_details = false;  // list
    std::string after_name;     // list
    std::string at_index;       // list, from its second page on: that of the first
    std::string cursor;

    // Moments as requests carry them; empty: none.
    std::string at;                  // get, list, export, revert
    std::string since;               // changes
    std::string until;               // changes, forget
    bool with_diff = false;          // changes
    std::uint64_t undone_index = 0;  // undo
    bool reverts_all = false;

    bool once = false;  // top

    std::string member_id;
    std::string member_address;
    bool learner = false;

    std::string token_name;
    std::string common_name;  // of the client certificates that get its rights; empty: none
    std::vector<std::string> readable;  // prefixes
    std::vector<std::string> writable;
    std::uint64_t max_bytes = 0;  // under each writable prefix, or of a store; 0: no limit
    bool backup = false;
    bool admin = false;
    std::string token_id;

    std::string managed_store = {};  // the operand of `cairn store …`
    std::string backup_file = {};    // store restore; also a directory, with `at`
    bool keep_tokens = false;        // store restore
    bool force = false;              // store delete

    std::optional<server::Endpoint> from_etcd;  // backup, store restore
    bool follows = false;                       // backup: `output` is a directory
    std::optional<std::int64_t> keep_ns;        // with `follows`

    std::string shell;
    std::vector<std::string> words;  // complete: after the program's name, the last unfinished
    bool completes_store = false;    // `name` begins the name of a store
};

// For scripts: these don't change. In the order of server/docs/command-line.md.
enum Exit : int {
    exit_done = 0,
    exit_refused = 1,
    exit_usage = 2,
    exit_not_found = 3,
    exit_condition = 4,
    exit_unavailable = 5,
    exit_unknown = 6,
};

}  // namespace cairn::client
