// The routes of OpenFeature's remote evaluation protocol. After any error, its clients use their
// coded default, so these routes read the node's own values and work without a majority.
#include <string>
#include <utility>

#include "fsm/values/name_hash.h"
#include "fsm/write_engine.h"
#include "server/base/flag_text.h"
#include "server/gateway/formats/flag_json.h"
#include "server/gateway/routes/route.h"
#include "server/service/value_calls.h"

namespace cairn::server {
namespace {

constexpr std::size_t flags_max = 10'000;

std::string flag_folder(const ApiRequest& request) {
    const std::string_view given = request.http.header("Cairn-Prefix");
    if (given.data() == nullptr) {
        return std::string(default_flag_folder);
    }
    return std::string(given) + (given.empty() || given.ends_with('/') ? "" : "/");
}

HttpResponse flag_failure(const ApiRequest& request, const FlagError& error,
                          Reason reason = Reason::invalid_request) {
    HttpResponse response = Problem{reason, {}};
    append_flag_error(request.route->has_variable() ? std::optional<std::string_view>(request.name)
                                                    : std::nullopt,
                      error, response.body);
    return response;
}

Get one_flag_query(const ApiRequest& request) {
    return {.name = flag_folder(request) + request.name};
}

List all_flags_query(const ApiRequest& request) {
    return {.prefix = flag_folder(request), .limit = flags_max};
}

bool has_flags(const Get::Answer& found) {
    return found.value.has_value();
}

bool has_flags(const fsm::Page& page) {
    return !page.items.empty();
}

HttpResponse flags_response(const ApiRequest& request, const Get::Answer& found,
                            const FlagContext& context) {
    if (!found.value) {
        const Problem missing = missing_value(one_flag_query(request).name);
        return flag_failure(request, {"FLAG_NOT_FOUND", missing.detail}, Reason::no_such_value);
    }
    HttpResponse response;
    if (const auto error = append_flag(request.name, *found.value->bytes, context, response.body)) {
        return flag_failure(request, *error);
    }
    return response;
}

HttpResponse flags_response(const ApiRequest& request, const fsm::Page& page,
                            const FlagContext& context) {
    if (!page.next.empty() || value_bytes(page) > fsm::returned_bytes_max) {
        return flag_failure(request, {"GENERAL",
                                      "The folder has more than 10,000 flags or 4 MiB; choose a "
                                      "smaller one with the header Cairn-Prefix."});
    }
    const std::size_t folder_bytes = flag_folder(request).size();
    std::string body = "{\"flags\":[";
    for (const fsm::ListItem& item : page.items) {
        const std::string_view key = std::string_view(item.name).substr(folder_bytes);
        if (key.empty()) {
            continue;  // some tools store a value for the folder itself
        }
        body += body.back() == '[' ? "" : ",";
        if (const auto error = append_flag(key, *item.value.bytes, context, body)) {
            append_flag_error(key, *error, body);
        }
    }
    body += "]}";
    // Results depend on the context, so the tag is a hash. It has the range of an index, which
    // Precondition compares, and is the same on all nodes.
    const std::uint64_t tag = (fsm::siphash({}, body) >> 1) + 1;
    // A malformed header matches nothing, which is better than an error here.
    const Precondition known = parse_precondition(request.http.header("If-None-Match"));
    HttpResponse response(known.names(tag) ? std::string() : std::move(body));
    response.status = known.names(tag) ? 304 : 200;
    response.set_entity_tag(tag);
    return response;
}

template <auto make_query>
Awaitable<HttpResponse> evaluate_flags(ApiRequest& request) {
    request.is_read = true;
    request.parameters.read.consistency = Consistency::local;
    if (!request.is_name_valid) {
        co_return flag_failure(request, {"GENERAL", "Write a % in the flag's key as %25."});
    }
    const auto parse = [](const ApiRequest& whole) { return parse_flag_context(whole.http.body); };
    const std::optional<FlagContext> context = co_await request.parse(parse);
    if (!context) {
        co_return flag_failure(
            request, {"INVALID_CONTEXT",
                      "The body must be JSON such as {\"context\":{\"targetingKey\":\"u1\"}}."});
    }
    const auto read = [&request](bool is_local) {
        auto query = make_query(request);
        query.read.consistency = is_local ? Consistency::local : Consistency::linearizable;
        return request.call(std::move(query));
    };
    // Until the node has all its values, only the cluster can say that a flag is missing.
    const LoadedValues loaded = request.service.view(request.context).loaded;
    auto found = co_await read(loaded != LoadedValues::none);
    if (found && !has_flags(*found) && loaded == LoadedValues::some) {
        found = co_await read(false);
    }
    if (!found) {
        co_return found.error().code() == Code::invalid
            ? flag_failure(request, {"GENERAL", found.error().detail})
            : HttpResponse(found.error());
    }
    // Flags are small, so a byte of them costs much more than a byte of other results.
    const bool is_large = request.context.receipt.answer_bytes > Worker::small_result_bytes_max / 8;
    const auto render = [&] { return flags_response(request, *found, *context); };
    co_return co_await request.service.worker().run(is_large, render);
}

}  // namespace

std::span<const Route> flag_routes() {
    constexpr std::uint64_t inputs = Input::timeout | Input::json_body | Input::flag_config;
    static constexpr Route routes[] = {
        {.path = "/ofrep/v1/evaluate/flags/{key}",
         .methods = "POST",
         .inputs = inputs,
         .handle = evaluate_flags<one_flag_query>,
         .only_reads = true},
        {.path = "/ofrep/v1/evaluate/flags",
         .methods = "POST",
         .inputs = inputs,
         .handle = evaluate_flags<all_flags_query>,
         .only_reads = true},
    };
    return routes;
}

}  // namespace cairn::server
