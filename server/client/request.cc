#include "server/client/request.h"

#include <algorithm>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/duration.h"
#include "server/base/name_check.h"
#include "server/base/percent.h"
#include "server/base/random_number.h"
#include "server/base/shell_word.h"
#include "server/client/text.h"

namespace cairn::client {
namespace {

using server::is_plain_in_shell;
using server::name_target;
using server::ns_per_ms;
using server::shell_word;

// For a page of a list, so that it fits into memory whatever the size of the values.
constexpr std::uint64_t page_values_max = 100;
constexpr std::uint64_t page_names_max = 1000;

void add_parameter(std::string_view name, std::string_view value, std::string& target) {
    target += target.find('?') == std::string::npos ? '?' : '&';
    target += name;
    target += '=';
    server::percent_encode_path(value, target);
}

void add_if_given(std::string_view name, std::string_view value, std::string& target) {
    if (!value.empty()) {
        add_parameter(name, value, target);
    }
}

void add_consistency(const Options& options, std::string& target) {
    add_if_given("consistency", options.consistency, target);
    add_if_given("min_index", options.min_index, target);
}

std::string in_tag(const std::string& condition) {
    return condition == "*" ? condition : "\"" + condition + "\"";
}

void make_read(const Options& options, server::HttpQuestion& question) {
    const bool waits = !options.after_index.empty();
    question.target = name_target(options.json || waits ? "/v1/values/" : "/v1/raw/", options.name);
    add_consistency(options, question.target);
    add_if_given("at", options.at, question.target);
    if (waits) {
        add_parameter("after", options.after_index, question.target);
        add_parameter("wait", server::format_duration(options.wait.count() * ns_per_ms),
                      question.target);
    }
}

void make_write(const Options& options, std::string value, server::HttpQuestion& question) {
    if (options.verb == Verb::transact) {
        question.method = "POST";
        question.target = "/v1/txn";
        question.headers.emplace_back("Content-Type", "application/json");
        question.body = std::move(value);
    } else if (options.verb == Verb::remove && options.is_prefix) {
        question.method = "DELETE";
        question.target = "/v1/values";
        add_parameter("prefix", options.name, question.target);
    } else if (options.verb == Verb::remove) {
        question.method = "DELETE";
        question.target = name_target("/v1/values/", options.name);
    } else {
        question.method = "PUT";
        question.target = name_target("/v1/raw/", options.name);
        question.headers.emplace_back("Content-Type", "application/octet-stream");
        question.body = std::move(value);
        add_if_given("ttl", options.ttl, question.target);
        if (options.keep_expiry) {
            add_parameter("keep_expiry", "true", question.target);
        }
    }
    if (options.create) {
        question.headers.emplace_back("If-None-Match", "*");
    }
    if (!options.if_match.empty()) {
        question.headers.emplace_back("If-Match", in_tag(options.if_match));
    }
    if (!options.idempotency_key.empty()) {
        question.headers.emplace_back("Idempotency-Key", options.idempotency_key);
    }
}

void make_list(const Options& options, server::HttpQuestion& question) {
    question.target = "/v1/values";
    add_if_given("prefix", options.name, question.target);
    // Nodes that have a history end a page at about 2 MiB.
    const bool is_bounded =
        options.keys_only || !options.at.empty() || options.verb == Verb::revert;
    const std::uint64_t page_max = is_bounded ? page_names_max : page_values_max;
    const std::uint64_t limit = options.limit == 0 ? page_max : std::min(options.limit, page_max);
    add_parameter("limit", std::to_string(limit), question.target);
    if (options.keys_only) {
        add_parameter("keys_only", "true", question.target);
    }
    add_if_given("details", options.with_details ? "true" : "", question.target);
    if (options.by_folder) {
        add_parameter("delimiter", "/", question.target);
    }
    add_consistency(options, question.target);
    add_if_given("after", options.after_name, question.target);
    add_if_given("at_index", options.at_index, question.target);
    add_if_given("at", options.at, question.target);
}

void make_changes(const Options& options, server::HttpQuestion& question) {
    question.target = "/v1/changes";
    add_if_given("prefix", options.name, question.target);
    add_if_given("since", options.since, question.target);
    add_if_given("until", options.until, question.target);
    add_if_given("by", options.token_name, question.target);
    const std::uint64_t limit = options.limit == 0 ? page_names_max : options.limit;
    add_parameter("limit", std::to_string(std::min(limit, page_names_max)), question.target);
    if (options.keys_only) {
        add_parameter("keys_only", "true", question.target);
    }
    add_consistency(options, question.target);
    add_if_given("after", options.cursor, question.target);
}

void make_usage(const Options& options, server::HttpQuestion& question) {
    question.target = "/v1/usage";
    add_if_given("prefix", options.name, question.target);
    add_consistency(options, question.target);
}

void make_renewal(const Options& options, server::HttpQuestion& question) {
    question.method = "PATCH";
    question.target = name_target("/v1/values/", options.name);
    question.headers = {{"Content-Type", "application/json"},
                        {"If-Match", in_tag(options.if_match)}};
    question.body = Json{{"ttl", options.ttl}}.dump();
}

void make_stream(const Options& options, server::HttpQuestion& question) {
    question.target = name_target(options.verb == Verb::watch ? "/v1/watch/" : "/v1/events/",
                                  options.name, options.is_prefix);
    if (options.is_prefix) {
        add_parameter("prefix", "true", question.target);
    }
    add_if_given("cursor", options.cursor, question.target);
    question.headers.emplace_back("Accept", "application/x-ndjson");
}

void make_post(std::string_view target, const Json& body, server::HttpQuestion& question) {
    question.method = "POST";
    question.target = target;
    question.headers.emplace_back("Content-Type", "application/json");
    question.body = body.dump(-1, ' ', false, Json::error_handler_t::replace);
}

void make_member(const Options& options, server::HttpQuestion& question) {
    Json body{{"id", std::stoull(options.member_id)}, {"raft", options.member_address}};
    if (options.learner) {
        body["learner"] = true;
    }
    make_post("/v1/cluster/members", body, question);
}

void make_token_request(const Options& options, server::HttpQuestion& question) {
    Json grants = Json::array();
    if (options.admin) {
        grants.push_back({{"access", "admin"}});
    }
    if (options.backup) {
        grants.push_back({{"access", "backup"}});
    }
    for (const std::string& prefix : options.readable) {
        grants.emplace_back(with_bytes("prefix", prefix))["access"] = "read";
    }
    for (const std::string& prefix : options.writable) {
        grants.emplace_back(with_bytes("prefix", prefix))["access"] = "write";
        if (options.max_bytes != 0) {
            grants.back()["max_bytes"] = options.max_bytes;
        }
    }
    Json body{{"name", options.token_name}, {"grants", std::move(grants)}};
    if (!options.ttl.empty()) {
        body["ttl"] = options.ttl;
    }
    if (!options.common_name.empty()) {
        body["certificate"] = options.common_name;
    }
    make_post("/v1/tokens", body, question);
}

void make_store_request(const Options& options, const std::string& upload,
                        server::HttpQuestion& question) {
    const std::string target = "/v1/stores/" + options.managed_store;
    if (options.verb == Verb::delete_store) {
        question.method = "DELETE";
        question.target = target + (options.force ? "?force=true" : "");
        return;
    }
    if (options.verb == Verb::update_store) {
        make_post(target,
                  {{"max_bytes", options.max_bytes == 0 ? Json() : Json(options.max_bytes)}},
                  question);
        question.method = "PATCH";
        return;
    }
    Json body{{"name", options.managed_store}};
    if (options.max_bytes != 0) {
        body["max_bytes"] = options.max_bytes;
    }
    if (options.verb == Verb::restore_store) {
        body["upload"] = upload;
        body["replace"] = options.replace;
        body["keep_tokens"] = options.keep_tokens;
    }
    make_post("/v1/stores", body, question);
}

void make_cluster_request(const Options& options, const std::string& upload,
                          server::HttpQuestion& question) {
    switch (options.verb) {
        case Verb::add_member:
            make_member(options, question);
            break;
        case Verb::remove_member:
            question.method = "DELETE";
            question.target = "/v1/cluster/members/" + options.member_id;
            break;
        case Verb::lead:
            make_post("/v1/cluster/leader", {{"id", std::stoull(options.member_id)}}, question);
            break;
        case Verb::create_token:
            make_token_request(options, question);
            break;
        case Verb::list_tokens:
            question.target = "/v1/tokens";
            break;
        case Verb::revoke_token:
            question.method = "DELETE";
            question.target = "/v1/tokens/" + options.token_id;
            break;
        case Verb::list_stores:
            question.target = "/v1/stores";
            add_consistency(options, question.target);
            break;
        case Verb::create_store:
        case Verb::update_store:
        case Verb::delete_store:
        case Verb::restore_store:
            make_store_request(options, upload, question);
            break;
        default:
            question.target = "/v1/cluster";
            break;
    }
}

// For printf, with bytes that aren't plain as \ooo.
std::string printf_format(std::string_view bytes) {
    std::string format;
    for (const char letter : bytes) {
        if (is_plain_in_shell(letter) && letter != '%' && letter != '-') {
            format += letter;
        } else {
            format += fmt::format("\\{:03o}", static_cast<unsigned char>(letter));
        }
    }
    return "'" + format + "'";
}

}  // namespace

bool takes_value(Verb verb) {
    return verb == Verb::set || verb == Verb::update || verb == Verb::transact;
}

std::string new_idempotency_key() {
    return fmt::format("{:016x}{:016x}", server::random_number(), server::random_number());
}

server::HttpQuestion make_question(const Options& options, std::string value) {
    server::HttpQuestion question;
    switch (options.verb) {
        case Verb::get:
            make_read(options, question);
            break;
        case Verb::set:
        case Verb::update:
        case Verb::remove:
        case Verb::transact:
            make_write(options, std::move(value), question);
            break;
        case Verb::lock:
        case Verb::elect:
        case Verb::edit:
        case Verb::import_values:
        case Verb::sync:
        case Verb::run:
        case Verb::undo:
            break;  // several requests, one after the other
        case Verb::renew:
            make_renewal(options, question);
            break;
        case Verb::list:
        case Verb::export_values:
        case Verb::revert:
            make_list(options, question);
            break;
        case Verb::usage:
            make_usage(options, question);
            break;
        case Verb::backup:
            question.target = "/v1/cluster/backup";
            add_consistency(options, question.target);
            break;
        case Verb::history:
            question.target = name_target("/v1/history/", options.name);
            break;
        case Verb::changes:
            make_changes(options, question);
            break;
        case Verb::forget:
            make_post("/v1/cluster/forget", {{"before", options.until}}, question);
            break;
        case Verb::watch:
        case Verb::events:
            make_stream(options, question);
            break;
        default:
            make_cluster_request(options, value, question);
            break;
    }
    return question;
}

void add_deadline(std::chrono::milliseconds deadline, server::HttpQuestion& question) {
    add_parameter("timeout", server::format_duration(deadline.count() * ns_per_ms),
                  question.target);
}

void add_heartbeat(std::chrono::milliseconds interval, std::string_view cluster,
                   server::HttpQuestion& question) {
    add_parameter("heartbeat", server::format_duration(interval.count() * ns_per_ms),
                  question.target);
    add_parameter("cluster", cluster, question.target);
}

std::string curl_line(const Options& options, const server::Endpoint& endpoint,
                      const server::HttpQuestion& question) {
    std::string line;
    std::string data;
    if (takes_value(options.verb)) {
        switch (options.source) {
            case ValueSource::text:
                if (is_plain_text(options.value, "\n")) {
                    data = " --data-raw " + shell_word(options.value);
                } else {
                    line = "printf " + printf_format(options.value) + " | ";
                    data = " --data-binary @-";
                }
                break;
            case ValueSource::standard_input:
                data = " --data-binary @-";
                break;
            case ValueSource::file:
                data = " --data-binary " + shell_word("@" + options.value);
                break;
        }
    } else if (!question.body.empty()) {
        std::string body = json_line(question.body);
        body.pop_back();
        data = " --data-raw " + shell_word(body);
    }
    line += "curl -sS";
    const bool is_stream = options.verb == Verb::watch || options.verb == Verb::events;
    if (is_stream) {
        line += " -N";
    }
    if (options.has_timeout) {
        line += fmt::format(
            " {} {}",
            is_stream || options.verb == Verb::backup ? "--connect-timeout" : "--max-time",
            static_cast<double>((options.timeout + options.wait).count()) / 1000);
    }
    if (question.method != "GET") {
        line += " -X " + question.method;
    }
    for (const auto& [name, value] : question.headers) {
        line += " -H " + shell_word(name + ": " + value);
    }
    if (!options.ca.empty()) {
        line += " --cacert " + shell_word(options.ca);
    }
    if (!options.certificate.empty()) {
        line += " --cert " + shell_word(options.certificate);
    }
    if (!options.key.empty()) {
        line += " --key " + shell_word(options.key);
    }
    if (!options.token_file.empty() || !options.token.empty()) {
        // Not as an argument, which everybody on the machine can read.
        line += " -H @<(echo \"Authorization: Bearer " +
                (options.token_file.empty() ? "$CAIRN_TOKEN"
                                            : "$(cat " + shell_word(options.token_file) + ")") +
                "\")";
    }
    line += data;
    if (!options.output.empty()) {
        line += " -f -o " + shell_word(options.output);
    }
    return line + " " + shell_word(endpoint.url() + question.target) + "\n";
}

}  // namespace cairn::client
