// The routes that read, write, list and count values: as JSON, as plain bytes, and as commands of
// the AtomicValue protocol. Only a GET's conditions are decided here.
#include <algorithm>
#include <string>
#include <utility>

#include "fsm/history/write_times.h"
#include "server/base/append.h"
#include "server/base/duration.h"
#include "server/base/json_text.h"
#include "server/base/percent.h"
#include "server/base/rfc3339.h"
#include "server/connections/http/json_body.h"
#include "server/gateway/formats/atomic_value.h"
#include "server/gateway/formats/value_json.h"
#include "server/gateway/routes/route.h"
#include "server/service/value_calls.h"

namespace cairn::server {
namespace {

// A page of a list ends at about this size.
constexpr std::size_t list_bytes_max = std::size_t{2} << 20;

// The JSON of a value has about this much besides its name and its content.
constexpr std::size_t usual_members_bytes = 48;

Guard guard_of(const ApiRequest& request) {
    return {request.idempotency_key, request.if_match.kind != Precondition::Kind::absent,
            request.parameters.wait_ms, request.parameters.gives_up, request.parameters.comment};
}

void add_text_header(std::string_view field, std::string_view text, HttpResponse& response) {
    if (!text.empty()) {
        std::string encoded;
        percent_encode_path(text, encoded);
        response.add_header(field, encoded);
    }
}

// Sends the value's attributes as headers, for response bodies that can't carry them.
void add_attribute_headers(const ApiRequest& request, const fsm::Value& value,
                           const fsm::ValueNotes* details, HttpResponse& response) {
    if (value.deadline_ns != 0) {
        response.add_header("Cairn-Expire",
                            rfc3339_text(fsm::utc_of(value.deadline_ns, request.utc_offset_ns())));
    }
    add_text_header("Cairn-Lease", value.lease.or_empty(), response);
    add_text_header("Cairn-Lock", value.is_lock() ? "true" : "", response);
    add_text_header("Cairn-Type", name_of(value.marks.type()), response);
    if (details == nullptr) {
        return;
    }
    if (details->time_ns != 0) {
        response.add_header("Cairn-Time", rfc3339_text(details->time_ns));
    }
    add_text_header("Cairn-By", details->attribution.author(), response);
    add_text_header("Cairn-Comment", details->attribution.comment(), response);
    response.add_header("Cairn-Create-Index", std::to_string(value.create_index()));
    response.add_header("Cairn-Version", std::to_string(value.version()));
}

void add_now_header(const ApiRequest& request, HttpResponse& response) {
    if (const std::int64_t now_ns = request.context.receipt.served->now_utc_ns; now_ns != 0) {
        response.add_header("Cairn-Now", rfc3339_text(now_ns));
    }
}

// A value as JSON or, on /v1/raw, as its bytes. `details` is null unless the client asked.
HttpResponse value_response(const ApiRequest& request, const fsm::Value& value,
                            const fsm::ValueNotes* details, std::size_t tied_count = 0) {
    HttpResponse response;
    response.set_entity_tag(value.index);
    if (details != nullptr) {
        add_now_header(request, response);
    }
    if (!request.path.starts_with("/v1/raw/")) {
        response.body.reserve(request.name.size() + value.bytes.size() + usual_members_bytes);
        append_value_json(request.name, value, request.utc_offset_ns(), response.body, details,
                          tied_count);
        return response;
    }
    // Browsers must not run a value as a page of this node (CVE-2020-25864).
    response.content_type = "application/octet-stream";
    response.add_header("X-Content-Type-Options", "nosniff");
    response.add_header("Content-Security-Policy", "sandbox; default-src 'none'");
    add_attribute_headers(request, value, details, response);
    if (tied_count != 0) {
        response.add_header("Cairn-Tied", tied_count);
    }
    response.body = *value.bytes;
    return response;
}

// ---- GET

HttpResponse not_modified(fsm::Index index) {
    HttpResponse response;
    response.status = 304;
    if (index != 0) {
        response.set_entity_tag(index);
    }
    return response;
}

HttpResponse found_response(const ApiRequest& request, const Get::Answer& found) {
    if (found.unchanged) {
        return not_modified(request.parameters.known_index.value_or(0));
    }
    const Precondition& match = request.if_match;
    if (!found.value) {
        Problem problem = missing_value(request.name);
        // RFC 9110 §13.1.1: If-Match fails if there is no value.
        problem.reason = match.kind == Precondition::Kind::absent ? Reason::no_such_value
                                                                  : Reason::missing_for_guard;
        return problem;
    }
    const fsm::Value& value = *found.value;
    if (match.kind == Precondition::Kind::tags && match.required_index() != value.index) {
        return wrong_index(value.index);
    }
    // PATCH changes the deadline without the index, so the client's copy may have an earlier one.
    // Tying a value doesn't change the index of its lease either.
    const bool may_be_stale = (value.deadline_ns != 0 || found.tied_count != 0) &&
                              request.if_none_match.kind == Precondition::Kind::tags;
    if (request.if_none_match.names(value.index) && !may_be_stale) {
        return not_modified(value.index);
    }
    return value_response(request, value, request.parameters.details ? &found.notes : nullptr,
                          found.tied_count);
}

Result<Get> parse_get(const ApiRequest& request) {
    const Parameters& parameters = request.parameters;
    Result<Get> get = Get{request.name, parameters.read, parameters.details};
    get->at = parameters.at;
    if (parameters.known_index) {
        get->known_index = *parameters.known_index;
        get->wait_ms = parameters.wait_ms != 0 ? parameters.wait_ms
                                               : request.service.timeout_ms(request.context);
    }
    return get;
}

// ---- PUT and PATCH

// Adds the name, the conditions in the headers, and the rest of the guard.
std::optional<Problem> add_conditions(const ApiRequest& request, Put& put) {
    put.name = request.name;
    put.guard.idempotency_key = request.idempotency_key;
    put.guard.is_conditional = request.if_match.kind != Precondition::Kind::absent;
    put.guard.wait_ms = request.parameters.wait_ms;
    put.guard.gives_up = request.parameters.gives_up;
    const bool must_be_new = request.if_none_match.kind != Precondition::Kind::absent;
    if (int{put.guard.is_conditional} + int{must_be_new} + int{put.prev_index.has_value()} +
            int{put.create} >
        1) {
        return invalid("Use only one of If-Match, If-None-Match, \"prev_index\" and \"create\".");
    }
    if (request.if_none_match.kind == Precondition::Kind::tags) {
        return invalid(
            "Writes only support If-None-Match: *, for a value that must not exist yet.");
    }
    if (put.guard.is_conditional) {
        put.prev_index = request.if_match.required_index();
    }
    put.create = put.create || must_be_new;
    return add_query_comment(request, put.guard);
}

Result<Put> parse_put(const ApiRequest& request) {
    Result<Put> put;
    if (!request.has_json_body()) {
        put = unsupported_media_type(
            "Send the body as JSON with Content-Type: application/json, or send plain bytes to "
            "/v1/raw/NAME.");
    } else if (const auto in_body = parse_put_body(request.http.body, *put)) {
        put = *in_body;
    } else if (const auto in_headers = add_conditions(request, *put)) {
        put = *in_headers;
    } else if (const std::optional<std::int64_t> ttl_ns = request.parameters.ttl_ns) {
        if (std::exchange(put->ttl_ns, ttl_ns).value_or(*ttl_ns) != *ttl_ns) {
            put = invalid("The query and the body have different TTLs; send only one of them.");
        }
    }
    return put;
}

Result<Put> parse_put_bytes(const ApiRequest& request) {
    Put put{.value = std::string(request.http.body),
            .ttl_ns = request.parameters.ttl_ns,
            .keep_expiry = request.parameters.keep_expiry,
            .marks = request.parameters.marks};
    if (const auto error = add_conditions(request, put)) {
        return *error;
    }
    return put;
}

HttpResponse written_response(const ApiRequest& request, const Written& written) {
    HttpResponse response;
    response.status = success_status(written);
    response.set_entity_tag(written.index);
    response.body.reserve(request.name.size() + usual_members_bytes);
    append_written_json(request.name, written.index,
                        written.prev_value ? &*written.prev_value : nullptr, response.body);
    return response;
}

Result<Patch> parse_patch(const ApiRequest& request) {
    Result<Patch> patch = parse_patch_body(request.http.body);
    if (!patch) {
        return patch;
    }
    const bool is_conditional = request.if_match.kind != Precondition::Kind::absent;
    Add* const add = std::get_if<Add>(&*patch);
    if (add != nullptr && add->prev_index && is_conditional) {
        return invalid("Use only one of If-Match and \"prev_index\".");
    }
    const auto complete = [&](auto& call) {
        call.name = request.name;
        call.guard.idempotency_key = request.idempotency_key;
        call.guard.is_conditional = is_conditional;
        if (is_conditional) {
            call.prev_index = request.if_match.required_index();
        }
        return add_query_comment(request, call.guard);
    };
    if (std::optional<Problem> problem = std::visit(complete, *patch)) {
        return std::move(*problem);
    }
    return patch;
}

HttpResponse added_response(const ApiRequest& request, const Added& added) {
    HttpResponse response;
    response.set_entity_tag(added.index);
    response.body.reserve(request.name.size() + (2 * usual_members_bytes));
    response.body += '{';
    append_bytes_member("name", request.name, response.body);
    append_all(response.body, R"(,"value":")", std::to_string(added.sum), R"(","index":)",
               added.index, "}");
    return response;
}

Awaitable<HttpResponse> patch_value(ApiRequest& request) {
    Result<Patch> patch = request.has_large_body() ? Problem() : parse_patch(request);
    if (request.has_large_body()) {
        patch = co_await request.parse(parse_patch);
    }
    if (!patch) {
        co_return patch.error();
    }
    if (Add* const add = std::get_if<Add>(&*patch)) {
        const Result<Added> added = co_await request.service.call(request.context, std::move(*add));
        co_return added ? added_response(request, *added) : HttpResponse(added.error());
    }
    const Result<Written> written =
        co_await request.service.call(request.context, std::move(std::get<Touch>(*patch)));
    co_return written ? written_response(request, *written) : HttpResponse(written.error());
}

// ---- DELETE

HttpResponse deleted_response(const ApiRequest& request, const RemovedValue& removed) {
    // The result of a retry has no marks, so no result shows them.
    const fsm::Value value{.bytes = removed.value.bytes,
                           .index = removed.value.index,
                           .lease = removed.value.lease,
                           .marks = {fsm::LockMark::setting, fsm::ValueType::unknown}};
    if (request.path.starts_with("/v1/raw/")) {
        HttpResponse response = value_response(request, value, nullptr);
        response.add_header("Cairn-Deleted-Index", removed.deleted_index);
        return response;
    }
    HttpResponse response;
    response.set_entity_tag(value.index);
    response.body.reserve(request.name.size() + value.bytes.size() + (2 * usual_members_bytes));
    append_deleted_json(request.name, value, removed.deleted_index, response.body);
    return response;
}

Result<Delete> parse_delete(const ApiRequest& request) {
    return Delete{request.name, request.if_match.required_index(), guard_of(request)};
}

Result<DeletePrefix> parse_delete_prefix(const ApiRequest& request) {
    if (request.parameters.prefix.empty()) {
        return invalid("Name a prefix: DELETE /v1/values?prefix=app/.");
    }
    return DeletePrefix{request.parameters.prefix, guard_of(request)};
}

HttpResponse deleted_prefix_response(const ApiRequest& /*request*/, const Deleted& deleted) {
    return HttpResponse("{\"deleted\":" + std::to_string(deleted.count) +
                        ",\"index\":" + std::to_string(deleted.index) + "}");
}

// ---- POST

Result<AtomicValueInput> parse_post(const ApiRequest& request) {
    return parse_input(request.http.body, request.has_content_type(protobuf_type));
}

HttpResponse output_response(const ApiRequest& request, const fsm::Output& output) {
    const bool is_binary = request.has_content_type(protobuf_type);
    HttpResponse response(output_bytes(output, is_binary));
    response.content_type = is_binary ? protobuf_type : json_type;
    response.set_entity_tag(output.index);
    if (output.kind == fsm::Output::Kind::get) {
        add_attribute_headers(request, *output.value, nullptr, response);
    }
    return response;
}

Awaitable<HttpResponse> post_input(ApiRequest& request) {
    if (!request.has_content_type(protobuf_type) && !request.has_json_body()) {
        co_return unsupported_media_type(
            "Send an AtomicValueInput as application/json (protobuf's JSON mapping) or "
            "application/x-protobuf. Plain values are set with PUT.");
    }
    Result<AtomicValueInput> input = co_await request.parse(parse_post);
    if (!input) {
        co_return with_protobuf_hint(request, input.error());
    }
    request.is_read = input->has_get();
    request.is_write = !request.is_read;
    WriteInput command{request.name, std::move(*input), guard_of(request)};
    const Result<fsm::Output> output =
        co_await call_input(request.service, request.context, std::move(command));
    if (!output) {
        co_return output.error();
    }
    const auto render = [&] { return output_response(request, *output); };
    co_return co_await request.service.worker().run(request.has_large_answer(), render);
}

// ---- lists

HttpResponse page_response(const ApiRequest& request, const fsm::Page& found) {
    const Parameters& parameters = request.parameters;
    ListPage page{found.items,
                  found.next,
                  std::nullopt,
                  parameters.delimiter != 0,
                  parameters.details,
                  found.tied_counts,
                  parameters.has_at || parameters.known_index};
    if (parameters.known_index ||
        ((!page.has_folders || parameters.at) && parameters.search.empty() &&
         !parameters.only.any() && parameters.lease.empty())) {
        page.at_index = request.context.receipt.served->index;
        page.other_index = request.context.receipt.served->other_index;
    }
    if (parameters.known_index) {
        page.founding_id = request.service.view(request.context).founding_id;
    }
    HttpResponse response;
    if (parameters.details) {
        add_now_header(request, response);
    }
    append_list_json(page, parameters.keys_only, request.utc_offset_ns(), list_bytes_max,
                     response.body);
    return response;
}

Result<List> parse_list(const ApiRequest& request) {
    const Parameters& given = request.parameters;
    if (given.at &&
        request.service.view(request.context).is_foreign(given.stream.cluster.value_or(0))) {
        return Problem{Reason::index_too_old,
                       "That moment belongs to another cluster; start the list again."};
    }
    return List{.prefix = given.prefix,
                .read = given.read,
                .after = given.after,
                .limit = given.limit,
                .delimiter = given.delimiter,
                .search = given.search,
                .at = given.at,
                .details = given.details,
                .only = given.only,
                .lease = given.lease,
                .searches_values = given.searches_values};
}

Awaitable<HttpResponse> poll_folder(ApiRequest& request) {
    Get poll = *parse_get(request);
    poll.name = request.parameters.prefix;
    poll.is_prefix = true;
    poll.founding_id = request.parameters.stream.cluster.value_or(0);
    const Result<Get::Answer> waited = co_await request.call(std::move(poll));
    if (!waited) {
        co_return waited.error();
    }
    if (waited->unchanged) {
        co_return not_modified(0);
    }
    co_return co_await serve_call<parse_list, page_response>(request);
}

Awaitable<HttpResponse> list_values(ApiRequest& request) {
    return request.parameters.known_index ? poll_folder(request)
                                          : serve_call<parse_list, page_response>(request);
}

HttpResponse versions_response(const ApiRequest& request, const ListVersions::Answer& versions) {
    const fsm::Index before = request.parameters.known_index.value_or(UINT64_MAX);
    std::string body = "{\"versions\":[";
    const fsm::PastValue* last = nullptr;
    std::size_t count = 0;
    for (const fsm::PastValue& version : versions) {
        if (version.index >= before) {
            continue;
        }
        if (count == request.parameters.limit || (count > 0 && body.size() > list_bytes_max)) {
            return HttpResponse(std::move(body) + "],\"next\":" + std::to_string(last->index) +
                                "}");
        }
        body += count++ > 0 ? "," : "";
        last = &version;
        append_version_json(version, body);
    }
    if (last == nullptr) {
        return missing_value(request.name);
    }
    return HttpResponse(std::move(body) +
                        (last->notes.is_truncated ? "],\"truncated\":true}" : "]}"));
}

Result<ListVersions> parse_versions(const ApiRequest& request) {
    return ListVersions{request.name, request.parameters.read};
}

Result<GetUsage> parse_usage(const ApiRequest& request) {
    return GetUsage{request.parameters.prefix, request.parameters.read};
}

HttpResponse usage_response(const ApiRequest& request, const GetUsage::Answer& counted) {
    std::string body;
    append_all(body, "{\"values\":", counted.usage.values, ",\"bytes\":", counted.usage.bytes);
    if (counted.max_bytes && request.parameters.prefix.empty()) {
        append_all(body, ",\"max_bytes\":", *counted.max_bytes);
    }
    return HttpResponse(std::move(body) + "}");
}

}  // namespace

std::span<const Route> value_routes() {
    constexpr std::uint64_t get = Input::name | Input::read | Input::lease | Input::after_index |
                                  Input::wait | Input::if_match | Input::if_none_match |
                                  Input::details | Input::at;
    constexpr std::uint64_t list = Input::read | Input::lease | Input::prefix_text | Input::limit |
                                   Input::after_name | Input::keys_only | Input::at_index |
                                   Input::delimiter | Input::search | Input::details |
                                   Input::selection | Input::at | Input::wait;
    constexpr std::uint64_t write = Input::name | Input::value_write;
    constexpr std::uint64_t put =
        write | Input::if_match | Input::if_none_match | Input::body | Input::wait;
    static constexpr Route routes[] = {
        {"/v1/values/{name}", "GET, HEAD", get, serve_call<parse_get, found_response>},
        {"/v1/values/{name}", "PUT", put | Input::ttl, serve_call<parse_put, written_response>},
        {"/v1/values/{name}", "DELETE", write | Input::if_match,
         serve_call<parse_delete, deleted_response>},
        {"/v1/values/{name}", "PATCH", write | Input::if_match | Input::json_body, patch_value},
        {"/v1/values/{name}", "POST", write | Input::body, post_input},
        {"/v1/raw/{name}", "GET, HEAD", get, serve_call<parse_get, found_response>},
        {"/v1/raw/{name}", "PUT", put | Input::ttl | Input::keep_expiry | Input::marks,
         serve_call<parse_put_bytes, written_response>},
        {"/v1/raw/{name}", "DELETE", write | Input::if_match,
         serve_call<parse_delete, deleted_response>},
        {"/v1/values", "GET, HEAD", list, list_values},
        {"/v1/values", "DELETE", Input::value_write | Input::prefix_text,
         serve_call<parse_delete_prefix, deleted_prefix_response>},
        {"/v1/history/{name}", "GET, HEAD",
         Input::name | Input::read | Input::after_index | Input::limit,
         serve_call<parse_versions, versions_response>},
        {"/v1/usage", "GET, HEAD", Input::read | Input::lease | Input::prefix_text,
         serve_call<parse_usage, usage_response>, RouteKind::administration},
    };
    return routes;
}

}  // namespace cairn::server
