// Reports each full expression that has both co_await or co_yield and one of ?:, && and ||.
// In many of them, GCC 16 evaluates an operand that the condition skips.
#pragma once

#include <utility>

#include <clang/AST/DynamicRecursiveASTVisitor.h>
#include <clang/AST/ExprCXX.h>
#include <llvm/ADT/STLExtras.h>

#include "tests/linters/plugin/report.h"

namespace cairn::lint {

class ConditionalAwaits : public clang::DynamicRecursiveASTVisitor {
 public:
    explicit ConditionalAwaits(const clang::SourceManager& sources) : sources_(sources) {}

    bool TraverseStmt(clang::Stmt* statement) override {
        const auto* expression = llvm::dyn_cast_or_null<clang::Expr>(statement);
        if (expression != nullptr && current_ != nullptr) {
            record(*expression);
            return clang::DynamicRecursiveASTVisitor::TraverseStmt(statement);
        }
        // A statement within an expression, such as a lambda's body, has its own full expressions.
        FullExpression full;
        FullExpression* outer = std::exchange(current_, expression != nullptr ? &full : nullptr);
        if (expression != nullptr) {
            record(*expression);
        }
        clang::DynamicRecursiveASTVisitor::TraverseStmt(statement);
        current_ = outer;
        if (full.suspension.isValid() && full.has_condition) {
            report(sources_, full.suspension,
                   "GCC 16 miscompiles ?:, && and || in an expression with co_await or co_yield; "
                   "use a variable or an if",
                   "cairn-conditional-await");
        }
        return true;
    }

 private:
    struct FullExpression {
        clang::SourceLocation suspension;
        bool has_condition = false;
    };

    static bool is_conditional(const clang::Expr& expression) {
        if (const auto* binary = llvm::dyn_cast<clang::BinaryOperator>(&expression)) {
            return binary->isLogicalOp();
        }
        if (const auto* fold = llvm::dyn_cast<clang::CXXFoldExpr>(&expression)) {
            return clang::BinaryOperator::isLogicalOp(fold->getOperator());
        }
        // In a template, the built-in operators look like calls once any overload is declared.
        if (const auto* call = llvm::dyn_cast<clang::CXXOperatorCallExpr>(&expression)) {
            return call->getOperator() == clang::OO_AmpAmp ||
                   call->getOperator() == clang::OO_PipePipe;
        }
        return llvm::isa<clang::AbstractConditionalOperator>(expression);
    }

    // A statement within the expression, such as a lambda's body, doesn't count.
    static bool contains_condition(const clang::Stmt* statement) {
        const auto* expression = llvm::dyn_cast_or_null<clang::Expr>(statement);
        if (expression == nullptr) {
            return false;
        }
        if (const auto* argument = llvm::dyn_cast<clang::CXXDefaultArgExpr>(expression)) {
            return contains_condition(argument->getExpr());
        }
        if (const auto* member = llvm::dyn_cast<clang::CXXDefaultInitExpr>(expression)) {
            return contains_condition(member->getExpr());
        }
        return is_conditional(*expression) ||
               llvm::any_of(expression->children(), contains_condition);
    }

    // The visitor skips default arguments and the members that a list leaves out, although they
    // are part of the expression.
    static bool hides_condition(const clang::Expr& expression) {
        if (const auto* list = llvm::dyn_cast<clang::InitListExpr>(&expression)) {
            return contains_condition(list->isSemanticForm() ? list : list->getSemanticForm());
        }
        return llvm::isa<clang::CXXDefaultArgExpr>(expression) && contains_condition(&expression);
    }

    void record(const clang::Expr& expression) {
        if (llvm::isa<clang::CoroutineSuspendExpr, clang::DependentCoawaitExpr>(expression)) {
            current_->suspension = expression.getBeginLoc();
        } else if (is_conditional(expression) || hides_condition(expression)) {
            current_->has_condition = true;
        }
    }

    const clang::SourceManager& sources_;
    FullExpression* current_ = nullptr;
};

}  // namespace cairn::lint
