package leaks

import (
	"cmp"
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"net/http"
	"net/http/cookiejar"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// webSource is the directory of the HTTP server, relative to that of a test package.
const webSource = "../../api/web"

var (
	routePattern = regexp.MustCompile(`^(?:[A-Z]+ )?(/[\w{][^ %]*)$`)
	wildcard     = regexp.MustCompile(`\{\w+\}`)
)

// listRoutes returns the URL patterns in the source of the HTTP server, which has no way to list them at run
// time. The pattern for the dashboard's actions is repeated for each action.
func (r *run) listRoutes() (routes []string) {
	var actions []string
	r.must(filepath.WalkDir(webSource, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Name() == "ui" {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			if match := routePattern.FindStringSubmatch(stringLiteral(node)); match != nil {
				routes = append(routes, match[1])
			}
			if pair, ok := node.(*ast.KeyValueExpr); ok && entry.Name() == "actions.go" {
				actions = append(actions, stringLiteral(pair.Key))
			}
		}
		return nil
	}))
	const actionRoute = "/dashboard/orders/{order}"
	if !slices.Contains(routes, actionRoute) || !slices.Contains(actions, "pause") {
		r.t.Fatalf("the dashboard's actions were not found in %s: %v, %v", webSource, routes, actions)
	}
	for _, action := range actions {
		routes = append(routes, wildcard.ReplaceAllString(actionRoute, action))
	}
	slices.Sort(routes)
	return slices.Compact(routes)
}

// stringLiteral returns the value of a string literal, or "" for any other node.
func stringLiteral(node ast.Node) string {
	literal, ok := node.(*ast.BasicLit)
	if !ok {
		return ""
	}
	value, _ := strconv.Unquote(literal.Value)
	return value
}

// callRoutes requests every route with each method, with and without parameters. It reads an event stream in the
// background, until ctx is done.
func (r *run) callRoutes(ctx context.Context, caller Login, routes []string) {
	for _, route := range routes {
		path := wildcard.ReplaceAllString(strings.TrimSuffix(route, "{$}"), Master)
		client := r.logIn(ctx, caller)
		for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodPost} {
			for _, query := range []string{"", "?verbose&instances=1", "?verbose&master=" + Master} {
				response := r.request(ctx, client, caller, method, path+query, `{"name": "`+Master+`"}`)
				read := func() {
					defer func() { _ = response.Body.Close() }()
					out := recorder{r, fmt.Sprintf("HTTP %s %s", route, caller)}
					_ = response.Header.Write(out)
					_, _ = io.Copy(out, response.Body) // A stream ends with an error.
				}
				if strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
					r.watches.Go(read)
				} else {
					read()
				}
			}
		}
	}
}

// logIn returns a client with a new dashboard session, if the caller has credentials.
func (r *run) logIn(ctx context.Context, caller Login) *http.Client {
	jar, err := cookiejar.New(nil)
	r.must(err)
	client := &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}
	if caller.Password != "" {
		response := r.request(ctx, client, caller, http.MethodPost, "/dashboard/login",
			fmt.Sprintf(`{"user": %q, "password": %q}`, cmp.Or(caller.User, "default"), caller.Password))
		r.must(response.Body.Close())
		if response.StatusCode != http.StatusNoContent {
			r.t.Fatalf("dashboard login %s: %s", caller, response.Status)
		}
	}
	return client
}

func (r *run) request(ctx context.Context, c *http.Client, caller Login, method, path, body string) *http.Response {
	if method != http.MethodPost {
		body = ""
	}
	request, err := http.NewRequestWithContext(ctx, method, "http://"+r.httpAddr+path, strings.NewReader(body))
	r.must(err)
	request.Header.Set("Origin", "http://"+r.httpAddr)
	if caller.Password != "" {
		request.SetBasicAuth(cmp.Or(caller.User, "default"), caller.Password)
	}
	response, err := c.Do(request)
	r.must(err)
	return response
}

// recorder records everything that is written to it.
type recorder struct {
	run    *run
	source string
}

func (w recorder) Write(p []byte) (int, error) {
	w.run.record(w.source, p)
	return len(p), nil
}
