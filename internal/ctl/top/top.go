package top

import (
	"context"
	"errors"
	"io"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/charmbracelet/colorprofile"
	"golang.org/x/sync/errgroup"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
)

// Options say what is shown, and where.
type Options struct {
	Cluster *client.Client
	// In and Out are the terminal.
	In  io.Reader
	Out io.Writer
	// Master is the one that is looked at first; empty: the list.
	Master string
	// Local: the asked node's own copy is shown.
	Local bool
	// Timeout bounds one request.
	Timeout time.Duration
	// Words are an error's, for people.
	Words func(error) string
	// Captions are shown above the keys, the latest alone. nil for none.
	Captions <-chan string
}

// Run shows the cluster until the person leaves, which is no error, or interrupts it, or ctx ends. A lost connection is shown and made again; what ends it
// is a refusal that every node would repeat.
func Run(ctx context.Context, o Options) error {
	left := make(chan struct{})
	group, ctx := errgroup.WithContext(ctx)
	a := &asker{
		cluster: o.Cluster, timeout: o.Timeout, local: o.Local, words: o.Words, looked: o.Master,
		due: make(chan struct{}, 1), ask: make(chan struct{}, 1),
	}
	asking, stop := context.WithCancel(ctx)
	p := tea.NewProgram(&screen{model: NewModel(o.Master), look: a.look}, tea.WithContext(ctx), tea.WithInput(o.In), tea.WithOutput(o.Out),
		tea.WithoutSignalHandler())
	a.send = func(n News) { p.Send(n) }
	group.Go(func() error {
		defer close(left)
		defer stop()
		_, err := p.Run()
		if errors.Is(err, tea.ErrInterrupted) {
			return context.Canceled
		}
		return err
	})
	for _, work := range []func(context.Context) error{a.deliver, a.watchMasters, a.watchEvents, a.question} {
		group.Go(func() error {
			err := work(asking)
			if asking.Err() != nil {
				return nil
			}
			return err
		})
	}
	group.Go(func() error {
		for {
			select {
			case text, more := <-o.Captions:
				if !more {
					return nil
				}
				a.add(func(n *News) { n.Caption = text })
			case <-left:
				return nil
			}
		}
	})
	return group.Wait()
}

// tick is the clock's message.
type tick time.Time

func nextTick() tea.Cmd {
	return tea.Tick(time.Second, func(t time.Time) tea.Msg { return tick(t) })
}

// screen hands on what the terminal says to the model.
type screen struct {
	model *Model
	look  func(master string)
}

func (s *screen) Init() tea.Cmd {
	s.model.Tick(time.Now())
	return nextTick()
}

func (s *screen) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	m := s.model
	switch msg := msg.(type) {
	case tick:
		m.Tick(time.Time(msg))
		return s, nextTick()
	case tea.WindowSizeMsg:
		m.Resize(msg.Width, msg.Height)
	case tea.ColorProfileMsg:
		m.Colour(msg.Profile >= colorprofile.ANSI)
	case News:
		m.Tick(time.Now())
		m.Learn(msg)
	case tea.PasteMsg:
		m.Key("paste", render.Printable(msg.Content))
	case tea.KeyPressMsg:
		if msg.String() == "ctrl+c" {
			return s, tea.Interrupt
		}
		m.Key(msg.String(), msg.Text)
	}
	s.look(m.Looked())
	if m.Ended() {
		return s, tea.Quit
	}
	return s, nil
}

func (s *screen) View() tea.View {
	v := tea.NewView(s.model.View())
	v.AltScreen = true
	return v
}
