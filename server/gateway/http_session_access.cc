// How an HTTP session finds out who sends a request, and what it writes to the audit log.
#include <memory>
#include <utility>

#include "server/api/router.h"
#include "server/base/clock.h"
#include "server/base/percent.h"
#include "server/gateway/http_session.h"
#include "server/log/audit_log.h"

namespace cairn::server {
namespace {

std::string audit_line(const Caller& caller, std::string_view remote, const Exchange& exchange,
                       const Operation* asked, int status, std::string_view method,
                       std::string_view route) {
    AuditLine line;
    line.utc_ns = system_clock().utc_ns();
    const fsm::Token* token = caller.token();
    // Sessions of the dashboard are those of the token that signed in.
    while (token != nullptr && token->parent != 0) {
        token = caller.tokens()->find(token->parent);
    }
    if (token != nullptr) {
        line.token = token->id;
        line.token_name = token->name;
    }
    line.remote = remote.substr(0, remote.rfind(':'));  // the port means nothing later
    line.method = method;
    line.route = route;
    line.name = exchange.name;
    line.index = asked != nullptr && exchange.is_write ? asked->served_index : 0;
    line.status = status;
    return audit_text(line);
}

}  // namespace

void HttpSession::identify_caller() {
    const TokenView& tokens = gateway_->backend.view().tokens;
    if (!caller_.is_sender_of(head_.request, tokens)) {
        caller_ = Caller(head_.request, tokens);
    }
    exchange_.caller = &caller_;
    exchange_.is_secure = socket_.is_secure();
}

// Strangers can't make this node read large bodies.
bool HttpSession::refuse_body() {
    identify_caller();
    const bool may_be_new = caller_.state() == Caller::State::unknown && !head_.chunked &&
                            head_.content_length.value_or(0) <= input_bytes_kept;
    if (caller_.is_admitted() || may_be_new) {
        return false;
    }
    exchange_.reset();
    exchange_.is_write = true;
    admit_caller(exchange_);
    read_cors(head_.request, gateway_->options.api.origins, exchange_.cors);
    exchange_.name = split_target(head_.request.target).first;
    exchange_.response.close = true;
    note_audit(nullptr, exchange_.response.status);
    refuse(std::move(exchange_.response));
    return true;
}

bool HttpSession::must_confirm_caller() {
    identify_caller();
    if (caller_.state() != Caller::State::unknown || is_confirmed_) {
        return false;
    }
    gateway_->statistics->wrong_tokens.add();
    exchange_.reset();
    if (!gateway_->options.wrong_tokens->admits(client_address(), gateway_->now)) {
        read_cors(head_.request, gateway_->options.api.origins, exchange_.cors);
        ProblemExtras extras;
        extras.status = 429;
        extras.outcome = Outcome::not_applied;
        extras.retry_after_s = 1;
        respond_problem(exchange_, Code::unauthorized,
                        "There were too many requests with an invalid token from your address.",
                        extras);
        exchange_.response.close = true;
        respond(nullptr);
        return false;
    }
    *operation_ = Operation();
    operation_->kind = Operation::Kind::read_tokens;
    operation_->timeout_ms = gateway_->options.api.default_timeout_ms;
    is_confirming_ = true;
    return true;
}

void HttpSession::end_confirmation() {
    is_confirming_ = false;
    is_confirmed_ = true;
    if (operation_->failure != Failure::none) {
        const NodeView& view = gateway_->backend.view();
        read_cors(head_.request, gateway_->options.api.origins, exchange_.cors);
        render_failure(operation_->failure, view.leader.load(), exchange_);
        respond(nullptr);
    }
}

// True if the token was revoked while the node worked on a read, and the response says so. Writes
// are decided by the state machine.
bool HttpSession::refuse_lost_access() {
    const TokenView& tokens = gateway_->backend.view().tokens;
    if (exchange_.is_public || exchange_.is_write || caller_.stays(tokens)) {
        return false;
    }
    caller_ = Caller(head_.request, tokens);
    if (admit_caller(exchange_)) {
        return false;
    }
    respond(nullptr);
    return true;
}

void HttpSession::review_access() {
    if (polling_ && !caller_.stays(gateway_->backend.view().tokens)) {
        end_wait(Failure::none);  // then it is refused
    }
}

// What is rejected needs a line, too, which shows whether the log works again.
bool HttpSession::refuse_without_audit() {
    const AuditLog* const log = gateway_->options.audit_log.get();
    const bool is_noted = exchange_.is_write || is_administrative(operation_->kind);
    if (log == nullptr || !log->is_failing() || !is_noted) {
        return false;
    }
    ProblemExtras extras;
    extras.outcome = Outcome::not_applied;
    extras.retry_after_s = 1;
    respond_problem(exchange_, Code::unavailable,
                    "The audit log of this node can't be written; retry, or use another node.",
                    extras);
    respond(nullptr);
    return true;
}

void HttpSession::note_audit(const Operation* asked, int status) {
    const bool is_refusal = status == 401 || status == 403 || status == 429;
    const bool is_noted =
        exchange_.is_write || is_refusal || (asked != nullptr && is_administrative(asked->kind));
    if (!gateway_->options.audit_log || !is_noted) {
        return;
    }
    audit_lines_ += audit_line(caller_, remote_address(), exchange_, asked, status,
                               head_.request.method, route_name(exchange_.route));
}

// Later commands of a WebSocket come from the same client.
StreamMultiplexer::Auditor HttpSession::make_auditor() {
    if (!gateway_->options.audit_log) {
        return nullptr;
    }
    return [gateway = gateway_, caller = caller_, remote = std::string(remote_address())](
               const Exchange& exchange, const Operation& operation,
               std::function<void(bool)> then) {
        const std::string text = audit_line(caller, remote, exchange, &operation,
                                            exchange.response.status, "COMMAND", "/v1/stream");
        gateway->options.audit_log->write(text, [gateway, then = std::move(then)](bool written) {
            net::post(gateway->executor, [then, written] { then(written); });
        });
    };
}

// Writes the lines of the responses in output_. If that fails, the last response says so, and the
// connection ends. False if it was closed meanwhile.
net::awaitable<bool, Executor> HttpSession::write_audit(std::shared_ptr<HttpSession> self) {
    HttpSession& session = *self;
    if (session.audit_lines_.empty()) {
        co_return true;
    }
    session.audited_.take();
    session.is_audited_ = false;
    session.gateway_->options.audit_log->write(
        std::exchange(session.audit_lines_, {}), [self](bool written) {
            net::post(self->gateway_->executor, [self, written] {
                self->is_audited_ = written;
                self->audited_.notify();
            });
        });
    if (!session.audited_.take()) {
        co_await session.audited_.wait();
    }
    if (!session.is_audited_) {
        session.refuse_unaudited();
    }
    co_return !session.closed_;
}

void HttpSession::refuse_unaudited() {
    ProblemExtras extras;
    extras.outcome = Outcome::unknown;
    extras.retry_after_s = 1;
    HttpResponse response = problem(
        Code::unavailable,
        "The audit log of this node can't be written; the request may have been carried out.",
        extras);
    append_standard_headers(gateway_->backend.view(), response);
    append_cors_headers(exchange_.cors, response);
    clear_output();
    append_response(response, false, output_);
    download_.reset();
    finishing_ = true;
}

}  // namespace cairn::server
