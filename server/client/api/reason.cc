#include "server/client/api/reason.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <string>

#include "server/client/api/json.h"

namespace cairn::client {
namespace {

// An error of a node that sends no `reason`. Those versions don't change, so the table is complete.
struct OldError {
    unsigned status;
    std::string_view words;  // a part of its `detail`
    Reason reason;
    std::string_view feature;  // that the node doesn't know
    bool lists_known = false;  // the text names the feature if the node does know it

    bool matches(unsigned given_status, std::string_view detail) const {
        return given_status == status && detail.find(words) != std::string_view::npos &&
               (!lists_known || detail.find(feature) == std::string_view::npos);
    }
};

constexpr auto old_errors = std::to_array<OldError>({
    {413, "The value is too large", Reason::value_too_large, ""},
    {413, "The body is too large", Reason::body_too_large, ""},
    {503, "not available yet", Reason::cluster_too_old, ""},
    {400, "is not supported here", Reason::unknown_parameter, ""},
    {400, "has an unknown member", Reason::unknown_member, ""},
    {400, R"(parameter "name" is not supported)", Reason::unknown_parameter, "name"},
    {400, R"(parameter "keep_expiry")", Reason::unknown_parameter, "keep_expiry"},
    {400, R"(unknown member "keep_expiry")", Reason::unknown_member, "keep_expiry"},
    {400, R"(unknown member "certificate")", Reason::unknown_member, "certificate"},
    {400, "Each grant must be", Reason::invalid_request, "max_bytes", true},
    {400, "Each grant must be", Reason::invalid_request, "backup", true},
});

Json problem_in(const server::HttpReply& reply) {
    return reply.failure.empty() && reply.status >= 400 ? parse_json(reply.body) : Json();
}

}  // namespace

Reason problem_reason(const server::HttpReply& reply) {
    const Json problem = problem_in(reply);
    if (const std::string name = string_of(problem, "reason"); !name.empty()) {
        const auto* const known =
            std::ranges::find(server::reason_names, name, &server::ReasonName::name);
        return known == server::reason_names.end() ? Reason::none : known->reason;
    }
    const std::string detail = string_of(problem, "detail");
    const auto* const old = std::ranges::find_if(
        old_errors, [&](const OldError& each) { return each.matches(reply.status, detail); });
    return old == old_errors.end() ? Reason::none : old->reason;
}

bool is_too_old_for(const server::HttpReply& reply, std::string_view feature) {
    const Json problem = problem_in(reply);
    const std::string detail = string_of(problem, "detail");
    return string_of(problem, "reason").empty() &&
           std::ranges::any_of(old_errors, [&](const OldError& each) {
               return each.feature == feature && each.matches(reply.status, detail);
           });
}

std::optional<std::size_t> stated_max_value_bytes(const server::HttpReply& reply) {
    const Json problem = problem_in(reply);
    if (const std::size_t limit_bytes = number_of(problem, "max_value_bytes"); limit_bytes != 0) {
        return limit_bytes;
    }
    // In the text of an older node, it is the last number of bytes.
    const std::string detail = string_of(problem, "detail");
    if (reply.status != 413 || detail.find("--max-value-bytes") == std::string::npos) {
        return std::nullopt;
    }
    std::string_view number = std::string_view(detail).substr(0, detail.rfind(" bytes"));
    number.remove_prefix(number.rfind(' ') + 1);
    std::size_t limit_bytes = 0;
    const auto result = std::from_chars(number.data(), number.data() + number.size(), limit_bytes);
    return result.ec == std::errc() ? std::optional(limit_bytes) : std::nullopt;
}

}  // namespace cairn::client
