#include "server/etcd/transport/probes.h"

#include <algorithm>
#include <array>
#include <string>

#include "server/base/json_text.h"
#include "server/base/percent.h"
#include "server/etcd/transport/transport.h"

namespace cairn::server::etcd {
namespace {

// A check has a path of its own, and also runs for the first segment of that path.
struct ProbeCheck {
    std::string_view name() const { return path.substr(path.rfind('/') + 1); }
    bool runs_for(std::string_view requested) const {
        return requested == path || requested == path.substr(0, path.rfind('/'));
    }

    std::string_view path;
    HealthCheck kind;
};

constexpr auto probe_checks = std::to_array<ProbeCheck>({
    {"/livez/serializable_read", HealthCheck::serializable_read},
    // This stands for etcd's alarm, which Cairn never raises: a node serves no damaged data.
    {"/readyz/data_corruption", HealthCheck::serializable_read},
    {"/readyz/serializable_read", HealthCheck::serializable_read},
    {"/readyz/linearizable_read", HealthCheck::linearizable_read},
    {"/readyz/non_learner", HealthCheck::non_learner},
});

// `text` ends with "&" for a whole parameter, or with "=" for any value.
bool probe_query_has(std::string_view target, const std::string& text) {
    return ("&" + std::string(split_target(target).second) + "&").find("&" + text) !=
           std::string::npos;
}

Task report_health(Call call, std::string_view target, HttpResponse& response) {
    const HealthCheck kind = probe_query_has(target, "serializable=true&")
                                 ? HealthCheck::serializable_read
                                 : HealthCheck::linearizable_read;
    const std::string reason = co_await check_health(call, kind);
    response.status = reason.empty() ? 200 : 503;
    response.body =
        reason.empty() ? R"({"health":"true","reason":)" : R"({"health":"false","reason":)";
    append_json_string(reason, response.body);
    response.body += "}";
}

Task report_checks(Call call, std::string_view target, HttpResponse& response) {
    const std::string_view path = split_target(target).first;
    std::string lines;
    bool has_passed = true;
    for (const ProbeCheck& check : probe_checks) {
        const std::string name(check.name());
        if (!check.runs_for(path) ||
            (path != check.path && probe_query_has(target, "exclude=" + name + "&"))) {
            continue;
        }
        const std::string reason = co_await check_health(call, check.kind);
        has_passed = has_passed && reason.empty();
        lines += reason.empty() ? "[+]" + name + " ok" : "[-]" + name + " failed: ";
        lines += reason + "\n";
    }
    const bool is_verbose =
        probe_query_has(target, "verbose&") || probe_query_has(target, "verbose=");
    response.status = has_passed ? 200 : 503;
    response.content_type = "text/plain; charset=utf-8";
    response.body = (is_verbose || !has_passed ? lines : "") + (has_passed ? "ok\n" : "\n");
}

}  // namespace

bool is_probe_path(std::string_view path) {
    return path == health_path ||
           std::ranges::any_of(probe_checks,
                               [path](const ProbeCheck& check) { return check.runs_for(path); });
}

Task answer_probe(Call call, std::string_view target, HttpResponse& response) {
    return split_target(target).first == health_path ? report_health(call, target, response)
                                                     : report_checks(call, target, response);
}

}  // namespace cairn::server::etcd
