// The routes that manage stores, track their backups, and take the uploads for restores.
#include <algorithm>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/byte_size.h"
#include "server/base/duration.h"
#include "server/base/json_members.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"
#include "server/connections/http/json_body.h"
#include "server/gateway/routes/route.h"
#include "server/service/store_calls.h"

namespace cairn::server {
namespace {

nlohmann::ordered_json store_json(const StoreStatus& store) {
    nlohmann::ordered_json json = {{"name", store.name},
                                   {"leader", store.leader},
                                   {"values", store.usage.values},
                                   {"bytes", store.usage.bytes}};
    set_if_known("max_bytes", store.max_bytes, json);
    set_unless_default("damaged_on", store.damaged_on, json);
    set_unless_default("suspended", store.suspension.is_suspended, json);
    if (const fsm::StoreMove& move = store.suspension.move;
        move.stage != fsm::StoreMove::Stage::none) {
        json["move"] = {{"stage", move.stage_name()},
                        {"id", hexadecimal(move.id)},
                        {"cluster", hexadecimal(move.other_cluster)},
                        {"endpoint", move.other_endpoint}};
        set_unless_default("stays_suspended", move.stays_suspended, json["move"]);
    }
    set_unless_default("full", store.is_full, json);
    if (store.short_history_ns) {
        json["short_history_seconds"] = *store.short_history_ns / ns_per_s;
    }
    return json;
}

// Returns an empty string if the object has no such text.
std::string text_member_of(const nlohmann::json& object, const char* key) {
    return object.contains(key) && object[key].is_string() ? object[key].get<std::string>() : "";
}

// Returns nullopt if the body has no valid `move` member.
std::optional<fsm::StoreMove> move_in(const nlohmann::json& body) {
    const nlohmann::json json = body.value("move", nlohmann::json());
    const bool has_mark = json.contains("stays_suspended") && json["stays_suspended"].is_boolean();
    const fsm::StoreMove move{fsm::StoreMove::stage_named(text_member_of(json, "stage")),
                              hexadecimal_id_of(text_member_of(json, "id")),
                              hexadecimal_id_of(text_member_of(json, "cluster")),
                              text_member_of(json, "endpoint"),
                              has_mark && json["stays_suspended"] == true};
    const bool is_valid = json.size() == (has_mark ? 5 : 4) &&
                          move.stage != fsm::StoreMove::Stage::none && move.id != 0 &&
                          move.other_cluster != 0 && !move.other_endpoint.empty() &&
                          move.other_endpoint.size() <= fsm::StoreMove::endpoint_bytes_max;
    return is_valid ? std::optional(move) : std::nullopt;
}

// An object with no other members than these.
Result<nlohmann::json> parse_store_body(const ApiRequest& request,
                                        std::initializer_list<std::string_view> members) {
    auto [json, fault, id] = parse_json_body(request.http.body);
    if (!fault.empty() || !json.is_object()) {
        return invalid("The body " + (fault.empty() ? "must be an object" : fault) + ".");
    }
    erase_nulls(json, {"upload", "replace", "keep_tokens", "move", "dry_run_bytes", "suspended"});
    for (const auto& [key, value] : json.items()) {
        if (std::ranges::find(members, key) == members.end()) {
            return invalid("The body has an unknown member " + shown(key) + ".",
                           Reason::unknown_member);
        }
        const bool is_size = value.is_number_unsigned() && value != 0 && value <= byte_size_max;
        if (key == "max_bytes" && !is_size && !value.is_null()) {
            return invalid("\"max_bytes\" must be a whole number from 1 to " +
                           std::to_string(byte_size_max) + ", or null for no quota.");
        }
        if (key == "dry_run_bytes" && !is_size && value != 0) {
            return invalid("\"dry_run_bytes\" must be a whole number up to " +
                           std::to_string(byte_size_max) + ".");
        }
        if (key == "move" && !move_in(json)) {
            return invalid(
                "\"move\" needs a valid stage, id, cluster and endpoint; cairn store move sets "
                "them.");
        }
        if ((key == "replace" || key == "keep_tokens" || key == "suspended") &&
            !value.is_boolean()) {
            return invalid(shown(key) + " must be true or false.");
        }
    }
    return Result<nlohmann::json>(boost::system::in_place_value, std::move(json));
}

std::uint64_t quota_of(const nlohmann::json& max_bytes) {
    return max_bytes.is_null() ? 0 : max_bytes.get<std::uint64_t>();
}

Result<ListStores> parse_store_list(const ApiRequest& request) {
    return ListStores{request.parameters.read};
}

HttpResponse render_store_list(const ApiRequest& /*request*/,
                               const std::vector<StoreStatus>& stores) {
    nlohmann::ordered_json json = {{"stores", nlohmann::ordered_json::array()}};
    for (const StoreStatus& store : stores) {
        json["stores"].push_back(store_json(store));
        if (const BackupAge& age = store.backup_age; age.is_known) {
            json["stores"].back()["backup_age_seconds"] =
                age.seconds ? nlohmann::ordered_json(*age.seconds) : nlohmann::ordered_json();
        }
    }
    return HttpResponse(json.dump());
}

Result<GetStore> parse_store_get(const ApiRequest& request) {
    return GetStore{request.name, request.parameters.details};
}

HttpResponse render_store(const ApiRequest& /*request*/, const StoreStatus& store) {
    nlohmann::ordered_json json = store_json(store);
    json["has_quota"] = store.has_quota;
    json["backup_bytes"] = store.backup_bytes;
    if (const std::uint64_t id = store.suspension.cancelled_move_id(); id != 0) {
        json["cancelled_move"] = hexadecimal(id);
    }
    if (store.digest) {
        json["digest"] = hexadecimal(*store.digest);
    }
    return HttpResponse(json.dump());
}

HttpResponse render_positions(const ApiRequest& /*request*/,
                              const std::vector<StoreStatus>& stores) {
    nlohmann::ordered_json json = {{"stores", nlohmann::ordered_json::array()}};
    for (const StoreStatus& store : stores) {
        nlohmann::ordered_json& added = json["stores"].emplace_back();
        added["name"] = store.name;
        if (const std::optional<StorePosition>& at = store.position) {
            added["position"] = fmt::format("{:x}-{}-{}", at->founding_id, at->index, at->stamp_ns);
            added["time"] = rfc3339_text(at->now_utc_ns);
        }
    }
    return HttpResponse(json.dump());
}

Result<ConfirmBackups> parse_confirmation(const ApiRequest& request) {
    const char* const rule =
        "The body must be {\"ages_ms\":{FOUNDING_ID:N}}, with a whole number of milliseconds for "
        "each store.";
    const auto [json, fault, unused] = parse_json_body(request.http.body, 4 * fsm::stores_max);
    if (!fault.empty()) {
        return invalid("The body " + fault + ".");
    }
    if (json.size() != 1 || !json.contains("ages_ms") || !json["ages_ms"].is_object()) {
        return invalid(rule);
    }
    ConfirmBackups call;
    for (const auto& [id, age_ms] : json["ages_ms"].items()) {
        if (hexadecimal_id_of(id) == 0 || !age_ms.is_number_unsigned()) {
            return invalid(rule);
        }
        call.ages_ms[hexadecimal_id_of(id)] = age_ms.get<std::uint64_t>();
    }
    return call;
}

HttpResponse render_confirmation(const ApiRequest& /*request*/, int count) {
    return HttpResponse(nlohmann::json{{"confirmed", count}}.dump());
}

Result<CreateStore> parse_new_store(const ApiRequest& request) {
    const Result<nlohmann::json> json = parse_store_body(
        request,
        {"name", "max_bytes", "upload", "replace", "keep_tokens", "move", "dry_run_bytes"});
    if (!json) {
        return json.error();
    }
    CreateStore call{.name = text_member_of(*json, "name"),
                     .upload = hexadecimal_id_of(text_member_of(*json, "upload")),
                     .replaces = json->value("replace", false),
                     .keeps_tokens = json->value("keep_tokens", false),
                     .move = move_in(*json)};
    if (call.move && (call.move->stage != fsm::StoreMove::Stage::arriving || call.replaces)) {
        return invalid(
            "The \"move\" of a new store must be at the stage \"arriving\", and can't replace a "
            "store.");
    }
    if (json->contains("dry_run_bytes")) {
        if (call.upload != 0) {
            return invalid("A dry run takes no \"upload\".");
        }
        call.dry_run_bytes = json->at("dry_run_bytes").get<std::uint64_t>();
    }
    if (call.upload == 0 && (json->contains("upload") || call.replaces || call.keeps_tokens)) {
        return invalid(
            "\"upload\" must be the id of an upload, 16 hexadecimal digits; \"replace\" and "
            "\"keep_tokens\" need it.");
    }
    if (json->contains("max_bytes")) {
        call.max_bytes = quota_of(json->at("max_bytes"));
    }
    return call;
}

HttpResponse render_new_store(const ApiRequest& /*request*/, const StoreOutcome& created) {
    nlohmann::ordered_json json = store_json(created.store);
    set_unless_default("tokens_lost", created.has_lost_tokens, json);
    return json_response(json, success_status(created));
}

Result<ChangeStore> parse_store_change(const ApiRequest& request) {
    if (request.http.method == "DELETE") {
        return ChangeStore{.name = request.name, .remove = true, .force = request.parameters.force};
    }
    const Result<nlohmann::json> json =
        parse_store_body(request, {"max_bytes", "suspended", "move"});
    if (!json || json->size() != 1) {
        return json ? invalid(
                          "The body must be {\"max_bytes\":N}, or have null for no quota. To "
                          "suspend or resume the store, send only \"suspended\".")
                    : json.error();
    }
    if (json->contains("suspended")) {
        return ChangeStore{.name = request.name,
                           .force = request.parameters.force,
                           .suspends = json->at("suspended").get<bool>()};
    }
    return json->contains("move")
               ? ChangeStore{.name = request.name, .move = move_in(*json)}
               : ChangeStore{.name = request.name, .max_bytes = quota_of(json->at("max_bytes"))};
}

HttpResponse render_store_change(const ApiRequest& request, const StoreChanged& changed) {
    nlohmann::ordered_json json = request.http.method == "DELETE"
                                      ? nlohmann::ordered_json{{"name", changed.store.name}}
                                      : store_json(changed.store);
    set_unless_default("may_serve_elsewhere", changed.may_serve_elsewhere, json);
    return HttpResponse(json.dump());
}

Result<UploadPiece> parse_upload(const ApiRequest& request) {
    const std::uint64_t id = hexadecimal_id_of(request.name);
    if (id == 0) {
        return invalid("The path must end with 16 random hexadecimal digits.");
    }
    return UploadPiece{id, request.parameters.offset, std::string(request.http.body)};
}

HttpResponse render_upload(const ApiRequest& /*request*/, const StoreStatus& /*none*/) {
    HttpResponse response;
    response.status = 204;
    return response;
}

}  // namespace

std::span<const Route> store_routes() {
    static constexpr auto change = serve_call<parse_store_change, render_store_change>;
    static constexpr Route routes[] = {
        {"/v1/stores", "GET, HEAD", Input::timeout | Input::consistency,
         serve_call<parse_store_list, render_store_list>},
        {.path = "/v1/stores",
         .methods = "POST",
         .inputs = Input::timeout | Input::json_body,
         .handle = serve_call<parse_new_store, render_new_store>,
         .watches_client = true},
        {"/v1/stores/{name}", "GET, HEAD", Input::timeout | Input::details,
         serve_call<parse_store_get, render_store>},
        {"/v1/stores/{name}", "PATCH", Input::timeout | Input::json_body | Input::force, change},
        {"/v1/stores/{name}", "DELETE", Input::timeout | Input::force, change},
        {"/v1/cluster/backup/stores", "GET, HEAD", Input::timeout,
         serve_call<default_call<ListPositions>, render_positions>, RouteKind::cluster},
        // A backup confirms every few seconds, which would fill the log.
        {"/v1/cluster/backup/confirm", "POST", Input::timeout | Input::json_body,
         serve_call<parse_confirmation, render_confirmation>, RouteKind::administration},
        {"/v1/uploads/{id}", "PUT", Input::timeout | Input::body | Input::offset,
         serve_call<parse_upload, render_upload>},
    };
    return routes;
}

}  // namespace cairn::server
