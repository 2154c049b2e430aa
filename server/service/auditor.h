// Decides which requests get a line in the audit log, and waits until it is on disk.
//
// Internal to the service, on its thread. Without an audit log it refuses nothing, and no line is
// due.
#pragma once

#include <memory>
#include <optional>
#include <utility>

#include "server/base/coroutine.h"
#include "server/base/worker.h"
#include "server/service/audit_log.h"
#include "server/service/call.h"

namespace cairn::server {

class Auditor {
 public:
    Auditor(const Executor& executor, std::shared_ptr<AuditLog> log, const NodeView& view)
        : executor_(executor), log_(std::move(log)), view_(view) {}

    // Why a call must not begin: it would need a line, and the log can't take one.
    std::optional<Problem> refusal(const Claim& claim) const;
    // Whether a request that ends like this needs a line.
    bool is_due(const Claim& claim, RequestEnd end) const {
        return log_ && (is_audited(claim) || end.kind == RequestEnd::Kind::denied);
    }
    // Returns a problem to answer with instead if the line can't be written now. `has_no_effect`
    // means that the request has certainly changed nothing.
    Awaitable<std::optional<Problem>> write(const Context& context, const Claim& claim, int status,
                                            bool has_no_effect, Worker& worker);

 private:
    static bool is_audited(const Claim& claim) {
        const bool is_privileged = claim.who == Claim::Who::cluster ||
                                   claim.who == Claim::Who::administrator ||
                                   claim.who == Claim::Who::backup;
        return (claim.is_change || is_privileged) && !claim.is_continuation;
    }

    Problem unwritable() const;

    Executor executor_;
    std::shared_ptr<AuditLog> log_;
    const NodeView& view_;
};

}  // namespace cairn::server
