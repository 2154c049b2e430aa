#include "server/client/backup/move_checks.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "fsm/catalog.h"
#include "server/base/printable.h"
#include "server/client/api/reason.h"
#include "server/client/backup/temporary_backup.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

// Releases before cluster version 23 have only these fields. `has_etcd` covers all members.
Json client_settings_of(const Json& cluster) {
    const Json& reported = member_of(cluster, "client_settings");
    Json settings = reported.is_object() ? reported : Json::object();
    for (const auto& [field, option] : {std::pair("has_etcd", "etcd"),
                                        {"has_client_ca", "client-ca"},
                                        {"max_value_bytes", "max-value-bytes"},
                                        {"max_txn_ops", "max-txn-ops"}}) {
        if (cluster.contains(field)) {
            settings[option] = {{"at_least", cluster[field]}};
        }
    }
    if (cluster.contains("requires_client_cert")) {
        settings["require-client-cert"] = {{"equals", cluster["requires_client_cert"]}};
    }
    return settings;
}

// Returns the settings of the source that the target lacks, such as "--etcd". It skips the options
// that one of them doesn't report.
std::vector<std::string> missing_client_settings(const Json& source, const Json& target,
                                                 bool are_optional) {
    const Json needs = client_settings_of(source);
    const Json offers = client_settings_of(target);
    std::vector<std::string> missing;
    const auto add = [&missing](const std::string& text) {
        missing.push_back(server::printable(text));
    };
    for (const auto& [option, need] : needs.items()) {
        const bool must_equal = need.contains("equals");
        const char* const rule = must_equal ? "equals" : "at_least";
        const Json& needed = member_of(need, rule);
        const Json& offered = member_of(member_of(offers, option.c_str()), rule);
        if (offered.is_null() || offered == needed || need.contains("optional") != are_optional) {
            continue;
        }
        if (needed.is_array()) {
            for (const Json& item : needed) {
                if (item.is_string() && std::ranges::count(offered, item) == 0) {
                    add(fmt::format("--{} {}", option, item.get<std::string>()));
                }
            }
        } else if (needed == false && must_equal) {
            add(fmt::format("--{}=false", option));
        } else if (needed == true) {
            add("--" + option);
        } else if (must_equal || offered < needed) {
            add(fmt::format("--{} {} (it has {})", option, needed.dump(), offered.dump()));
        }
    }
    return missing;
}

// A function that returns false has reported why, and has set the exit status.
class TargetCheck {
 public:
    TargetCheck(const MoveSide& source, const MoveSide& target, bool is_forced)
        : name_(source.store.name), source_(source), target_(target), is_forced_(is_forced) {}

    int run() {
        return check_capacity() && check_settings() && check_tokens() ? exit_done : exit_status_;
    }

 private:
    static bool refuse(const std::string& reason) {
        complain(reason);
        return false;
    }

    bool check(const MoveSide& side, const Asked& asked) {
        if (asked.verdict.exit_status != exit_done) {
            exit_status_ = side.report(asked);
        }
        return asked.verdict.exit_status == exit_done;
    }

    bool check_capacity() {
        const auto needed = std::max<std::uint64_t>(
            source_.version(), source_.store.suspension.is_suspended ? fsm::suspended_move_version
                                                                     : fsm::suspension_version);
        for (const MoveSide* const side : {&source_, &target_}) {
            if (side->version() < needed) {
                return refuse(fmt::format(
                    "{} needs cluster version {}{}; upgrade its members, and run cairn "
                    "upgrade finish",
                    side->label, needed,
                    source_.store.suspension.is_suspended ? " to move a suspended store" : ""));
            }
        }
        if (const server::Expected<> space = check_temporary_space(source_.store.backup_bytes);
            !space) {
            return refuse(space.error().text);
        }
        const CreateStore dry_run{.name = name_, .dry_run_bytes = source_.store.bytes};
        return check(target_,
                     call(target_.session.endpoints, dry_run, {.is_harmless = true}).asked);
    }

    bool check_settings() {
        if (!source_.cluster.all.contains("client_settings") ||
            !target_.cluster.all.contains("client_settings")) {
            complain(
                "warning: one side runs an older release, so check yourself that the target has "
                "the settings that the store's clients need, such as --etcd and --allowed-origin. "
                "A source before cluster version 22 also stays suspended if the move fails");
        }
        const auto doubtful =
            missing_client_settings(source_.cluster.all, target_.cluster.all, true);
        if (!doubtful.empty()) {
            complain(fmt::format(
                "warning: the target lacks the source's {}, which the store's clients may need",
                fmt::join(doubtful, ", ")));
        }
        const auto missing =
            missing_client_settings(source_.cluster.all, target_.cluster.all, false);
        return missing.empty() || is_forced_ ||
               refuse(fmt::format("the target lacks the source's {}; set that on its nodes, or add "
                                  "--force if the store's clients don't need it",
                                  fmt::join(missing, ", ")));
    }

    // Adds a description of each token and certificate of the store to `credentials`.
    bool list_credentials(const MoveSide& side, const std::string& store,
                          std::set<std::string>& credentials) {
        Endpoints endpoints = side.session.endpoints;
        endpoints.client().choose_store(store);
        const auto list = call(endpoints, ListTokens());
        for (const Json& token : list->tokens) {
            credentials.insert("the token " + string_of(token, "id"));
            if (token.contains("certificate")) {
                credentials.insert("the certificate " + string_of(token, "certificate"));
            }
        }
        return problem_reason(list.asked.reply) == Reason::no_such_store || check(side, list.asked);
    }

    // Sets `is_protected` if the cluster's users are enabled.
    bool check_users(const MoveSide& side, bool& is_protected) {
        Endpoints endpoints = side.session.endpoints;
        endpoints.client().choose_store(std::string(fsm::default_store_name));
        const auto users = call(endpoints, ListUsers());
        is_protected = is_protected || users->is_enabled;
        return users.asked.reply.status == 404 || check(side, users.asked);
    }

    // The restore checks the same again, under a reservation.
    bool check_tokens() {
        std::set<std::string> own;
        std::set<std::string> source_administrators;
        std::set<std::string> taken;
        const std::string cluster(fsm::default_store_name);
        if (!list_credentials(source_, name_, own) ||
            !list_credentials(source_, cluster, source_administrators) ||
            !list_credentials(target_, cluster, taken)) {
            return false;
        }
        bool is_source_protected = !source_administrators.empty();
        bool is_target_protected = !taken.empty();
        if (!check_users(source_, is_source_protected) ||
            !check_users(target_, is_target_protected)) {
            return false;
        }
        if (is_source_protected && !is_target_protected) {
            return refuse(
                "the target has no tokens, so anybody could use the store there; create a token "
                "for its administrator first");
        }
        if (own.empty()) {
            return is_source_protected || !is_target_protected || is_forced_ ||
                   refuse(
                       "the store's clients need no token now, but the target requires one; add "
                       "--force, and then create tokens for them");
        }
        const auto list = call(target_.session.endpoints, ListStores());
        for (const Json& store : list->stores) {
            taken.clear();
            if (!list_credentials(target_, string_of(store, "name"), taken)) {
                return false;
            }
            const auto shared =
                std::ranges::find_if(own, [&](const auto& each) { return taken.contains(each); });
            if (shared != own.end()) {
                return refuse(server::printable(
                    fmt::format("the target's store {} already has {}; revoke it on one side",
                                string_of(store, "name"), *shared)));
            }
        }
        return check(target_, list.asked);
    }

    const std::string& name_;
    const MoveSide& source_;
    const MoveSide& target_;
    const bool is_forced_;
    int exit_status_ = exit_refused;
};

}  // namespace

int MoveSide::report(const Asked& asked) const {
    const std::string node = asked.reply.failure.empty() ? "" : asked.endpoint.text() + ": ";
    return fail(session, asked, fmt::format("{}: {}{}", label, node, asked.verdict.reason));
}

int check_move_target(const MoveSide& source, const MoveSide& target, bool is_forced) {
    return TargetCheck(source, target, is_forced).run();
}

}  // namespace cairn::client
